/** What has been broken on purpose since the last release. A new release empties this list. */

export interface UpgradeStep {
  /** The bold sentence with which the step begins in the first entry of CHANGELOG.md. */
  readonly title: string;
  /** The step, applied to the programs that the release's manual prints. Each `before` must be on its page. */
  readonly edits?: readonly { readonly page: string; readonly before: string; readonly after: string }[];
  /** The beginnings of the lines that the step has removed from public.txt. */
  readonly removes?: readonly string[];
}

const toDev = (page: string, flag: string) => ({ page, before: `halod start ${flag}`, after: `halod dev ${flag}` });

export const UPGRADE_STEPS: readonly UpgradeStep[] = [
  {
    title: 'Run `halod dev`, or give `halod start` credentials.',
    edits: [
      toDev('README.md', '--port'),
      toDev('docs/getting-started.md', '--port'),
      toDev('docs/messages.md', '--history'),
      toDev('docs/messages.md', '--message-size'),
      toDev('docs/presence.md', '--events-url'),
      toDev('docs/sockets.md', '--socket'),
      toDev('docs/sources.md', '--config'),
      toDev('docs/storage.md', '--data'),
    ],
  },
  {
    title: 'Stop reading `accessWarnings`.',
    removes: [
      'export halod ClusterInfo.accessWarnings',
      'export halod Node.options.anonymous: is only boolean, null',
      'export halod NodeCore.cluster().accessWarnings',
      'route GET /v1/cluster answer.accessWarnings',
    ],
  },
  { title: 'Listen for `error` instead of catching `too-many` from `subscribe`.' },
  { title: 'Read `error` from `useMessages`.' },
  { title: 'Write objects to a `writable` if readers need each chunk by itself.' },
  { title: 'Let your sources save their position.' },
  { title: 'Replace `node.share`.', removes: ['export halod Node.share'] },
  {
    title: 'Remove ignored arguments from calls that delete or revoke.',
    removes: [
      'DELETE /v1/groups/{name}',
      'DELETE /v1/history',
      'DELETE /v1/history/{channel}',
      'DELETE /v1/history/{channel}/{id}',
      'POST /v1/disconnect',
      'POST /v1/kick',
      'POST /v1/revoke',
    ].flatMap((route) => ['age', 'from', 'user'].map((name) => `route ${route} ?${name}:`)),
  },
];
