/** What a node cannot do with the runtime and the packages that the app has chosen. */
import { bypassesWs } from './net/ws-internals.js';

const OLD_BUN = /^1\.[0-4]\./;

export function platformWarnings(): string[] {
  const { bun = '' } = process.versions;
  const warnings: string[] = [];
  if (OLD_BUN.test(bun))
    warnings.push(
      `in Bun ${bun}, WebSockets, event streams and links to other nodes may not work; upgrade to Bun 1.5 or later`,
    );
  if (!bypassesWs)
    warnings.push(
      'halod does not recognize the installed version of ws, so this node is slower, accepts large frames before ' +
        'authentication, and does not count incomplete messages towards its memory limits; update halod',
    );
  return warnings;
}
