/** The last release's tests also import internal modules of the library, some of which have moved since. */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

/** Paths below lib/, in the release and today. A new release empties this list. */
const MOVED: Readonly<Record<string, string>> = {
  'node/auth/': 'node/access/auth/',
  'node/core-options.js': 'node/lifecycle/core-options.js',
  'node/direct-urls.js': 'node/entrances/http/direct-urls.js',
  'node/events.js': 'node/process/events.js',
  'node/hidden-rules.js': 'node/lifecycle/hidden-rules.js',
  'node/http/metrics.js': 'node/entrances/routes/metrics.js',
  'node/predecessor.js': 'node/lifecycle/predecessor.js',
  'node/protocols/': 'node/entrances/protocols/',
  'node/stats.js': 'node/process/stats.js',
  'node/store/': 'node/disk/',
  'node/streams/': 'node/services/streams/',
};

/** Rewrites the imports of the compiled files below `folder`. */
export async function followMovedModules(folder: string): Promise<void> {
  const files = (await readdir(folder, { recursive: true })).filter((file) => file.endsWith('.js'));
  for (const file of files) {
    let code = await readFile(join(folder, file), 'utf8');
    for (const [from, to] of Object.entries(MOVED)) code = code.replaceAll(`../lib/${from}`, `../lib/${to}`);
    await writeFile(join(folder, file), code);
  }
}
