/** What has been broken on purpose since the last release. A new release empties this list. */

export interface UpgradeStep {
  /** The bold sentence with which the step begins in the first entry of CHANGELOG.md. */
  readonly title: string;
  /** The step, applied to the programs that the release's manual prints. Each `before` must be on its page. */
  readonly edits?: readonly { readonly page: string; readonly before: string; readonly after: string }[];
  /** The beginnings of the lines that the step has removed from public.txt. */
  readonly removes?: readonly string[];
}

export const UPGRADE_STEPS: readonly UpgradeStep[] = [
  { title: 'Replace `node.share`.', removes: ['export halod Node.share'] },
];
