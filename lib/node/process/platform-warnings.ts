/** What a node cannot do with the runtime and the packages that the app has chosen. */
import { bypassesWs } from './net/ws-internals.js';

const OLD_BUN = /^1\.[0-4]\./;
/** As in `engines` of package.json, which npm does not enforce. */
const NODE_MAJOR_MIN = 26;

export function platformWarnings(versions: NodeJS.Dict<string> = process.versions): string[] {
  const { node = '', bun = '', deno = '' } = versions;
  const warnings: string[] = [];
  // Bun and Deno state the version of Node that they imitate
  if (bun + deno === '' && Number.parseInt(node, 10) < NODE_MAJOR_MIN)
    warnings.push(`in Node ${node}, this node may fail at any time; install Node ${NODE_MAJOR_MIN} or later`);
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
