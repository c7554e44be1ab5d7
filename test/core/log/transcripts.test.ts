/**
 * How nodes replicate a channel, as transcripts: commands, each followed by its effects. `REWRITE=1 npm test` writes the
 * current effects into the files, and `git diff` then shows what has changed.
 */
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { ROOT } from '../../architecture/sources.js';
import { ScriptedCluster } from './scripted-cluster.js';

const DIRECTORY = join(ROOT, 'test/core/log/transcripts');
/** How many messages the channel keeps, unless the transcript has a line such as `# history: 3`. */
const HISTORY_DEFAULT = 100;

/** Commands begin with `> `, comments with `# `; all other lines are effects of a command. */
function replay(transcript: string): string {
  const cluster = new ScriptedCluster(Number(/^# history: (\d+)$/m.exec(transcript)?.[1] ?? HISTORY_DEFAULT));
  const lines = transcript.split('\n').filter((line) => line === '' || /^[#>] /.test(line));
  const replayed = lines.map((line) => {
    const result = line.startsWith('> ') ? cluster.play(line.slice(2)) : '';
    return result === '' ? line : `${line}\n${result}`;
  });
  return replayed.join('\n');
}

for (const file of await readdir(DIRECTORY)) {
  test(`nodes act as in the transcript "${file.replace('.txt', '').replaceAll('-', ' ')}"`, async (t) => {
    const path = join(DIRECTORY, file);
    const transcript = await readFile(path, 'utf8');
    const replayed = replay(transcript);
    if (process.env['REWRITE'] !== undefined) await writeFile(path, replayed);
    else t.is(replayed, transcript);
    t.regex(replayed, /→/); // nodes have sent messages
  });
}
