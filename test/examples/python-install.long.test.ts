/** The Python client installs with pip, its types pass a strict check, and so does the code in its manual. */
import { execFile, spawnSync } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { VERSION } from '../../lib/node/version.js';
import { ROOT } from '../architecture/sources.js';
import { emptyFolder } from '../compat/stored.js';
import { testsThatNeed } from '../needs.js';
import { startNode } from '../node/running.js';
import { CLIENT_FOLDER } from './python.js';

const testWithVenv = testsThatNeed(
  spawnSync('python3', ['-c', 'import ensurepip']).status === 0,
  'install Python 3 with venv',
);
const TOOLS = ['mypy==2.5.0', 'PyJWT==2.15.1'];
const SECRET = 'a-token-secret-of-at-least-32-bytes';

testWithVenv('the installed client has types, and works with the token of its manual', async (t) => {
  const cwd = await emptyFolder(t);
  const run = (program: string, ...args: string[]): Promise<string> =>
    promisify(execFile)(program, args, { cwd, timeout: 480_000 }).then(
      ({ stdout }) => stdout,
      (error: Error & { stdout: string }) => Promise.reject(new Error(error.message + error.stdout)),
    );
  const python = (...args: string[]): Promise<string> => run(join(cwd, 'venv/bin/python'), ...args);
  await run('python3', '-m', 'venv', 'venv');
  await python('-m', 'pip', 'install', '--no-compile', CLIENT_FOLDER, ...TOOLS);
  const version = await python('-c', 'from importlib.metadata import version; print(version("halod"))');
  t.is(version.trim(), VERSION.replace('-rc.', 'rc'));

  const pages = ['docs/python.md', 'docs/python-workers.md', 'docs/streams.md'];
  const manual = (await Promise.all(pages.map((page) => readFile(join(ROOT, page), 'utf8')))).join('\n');
  const blocks = Array.from(manual.matchAll(/```python\n(.*?)```/gs), ([, code]) => code!);
  const files = blocks.map((_, i) => `block${i}.py`);
  for (const [i, file] of files.entries()) await writeFile(join(cwd, file), blocks[i]!);
  // the frameworks are not installed, so their names and decorators have no types
  await writeFile(join(cwd, 'mypy.ini'), '[mypy]\n[mypy-django.*,pytest.*]\nignore_missing_imports = True\n');
  await python('-m', 'mypy', '--strict', '--allow-untyped-decorators', ...files);
  await python('-m', 'mypy', '--strict', join(CLIENT_FOLDER, 'halod.py'));

  const node = await startNode(t, { apiKey: 'an-api-key-for-the-tests', tokenSecret: SECRET });
  const program = `${blocks.find((code) => code.includes('jwt'))}
from halod import Halod, HalodError
client = Halod("${node.url}", key=token_for(42, "7", "${SECRET}"))
client.publish("chat:7", "hi")
print(next(client.subscribe("chat:7", "order:7", last=1))["user"])
try: client.publish("order:7", "paid")
except HalodError as error: print(error.code)`;
  t.is(await python('-c', program), '42\nforbidden\n');
});
