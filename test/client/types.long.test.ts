/** The package's types compile in an app that also checks the types of its libraries, because it does not set `skipLibCheck`. */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { ROOT } from '../architecture/sources.js';

const FLAGS = ['--strict', '--noEmit', '--module', 'nodenext', '--target', 'es2023', '--jsx', 'react-jsx'];

/** The compiler's errors for these files, in a folder where only halod and the named packages are installed. */
async function compileErrors(
  t: ExecutionContext,
  files: readonly string[],
  lib: string,
  packages: readonly string[],
): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'halod-types-'));
  t.teardown(() => rm(folder, { recursive: true }));
  await mkdir(join(folder, 'node_modules/@types'), { recursive: true });
  await symlink(ROOT, join(folder, 'node_modules/halod'));
  for (const name of packages) await symlink(join(ROOT, 'node_modules', name), join(folder, 'node_modules', name));
  await writeFile(join(folder, 'package.json'), '{"type":"module"}');
  const names = files.map((_, i) => `app${i}.tsx`);
  for (const [i, name] of names.entries()) await writeFile(join(folder, name), files[i]!);
  const compiler = join(ROOT, 'node_modules/typescript/bin/tsc');
  const run = promisify(execFile)(process.execPath, [compiler, ...FLAGS, '--lib', lib, ...names], { cwd: folder });
  return run.then(
    () => '',
    (error: { stdout: string }) => error.stdout,
  );
}

test.serial(
  'a page, with or without React, compiles with the ES2023 library, without the types of Node.js and without casts',
  async (t) => {
    const code = `
    import { connect } from 'halod/client';
    const client = connect<{ note: string }>('/halod');
    client.on('message', (m) => m.data.note.trim());
    const room = client.subscribe<{ text: string }>('room');
    room.on('message', (m) => m.data.text.trim());
    for await (const m of room) m.data.text.trim();
    const { messages } = await room.history({ limit: 3 });
    messages[0]?.data.text.trim();
    await room.publish({ text: 'hi' });
    // @ts-expect-error the text is missing
    await room.publish({});
  `;
    t.is(await compileErrors(t, [code, `import 'halod/react';`], 'es2023,dom', ['@types/react', 'csstype']), '');
  },
);

test.serial('an app server with an embedded halod node needs only the types of Node.js', async (t) => {
  const code = `
    import { createNode } from 'halod';
    import { publisher } from 'halod/client';
    const node = await createNode({ port: 0 });
    await publisher(node.url).publish('room', { text: 'hi' });
    for await (const m of node.subscribe<{ text: string }>('room', { last: 1 })) if (m.data.text.trim()) break;
    (await node.history<{ text: string }>('room')).messages[0]?.data.text.trim();
    await node.close();
  `;
  t.is(await compileErrors(t, [code], 'es2023', ['@types/node', 'undici-types']), '');
});
