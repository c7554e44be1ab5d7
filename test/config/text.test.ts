import { mkdtempDisposable, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { readTextFile } from '../../lib/config/text.js';

test('a file that is far too large for settings is refused without being read', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'halod-text-'));
  const path = join(directory.path, 'halod.json');
  await writeFile(path, '{}');
  await truncate(path, 17 * 2 ** 20);
  await t.throwsAsync(readTextFile(path), { message: `${path}: it is larger than 16 MiB` });
});
