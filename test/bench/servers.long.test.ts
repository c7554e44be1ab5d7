/** How tests and benchmarks get ports and start servers. */
import { execFileSync } from 'node:child_process';
import test from 'ava';
import { claimPort, freePort, startServer } from '../../bench/harness/servers.js';

test('a port at which nothing listens yet is not given out again, in this process or another', async (t) => {
  const port = await freePort();
  t.false(await claimPort(port));
  const program = `import { claimPort } from '${new URL('../../bench/harness/servers.js', import.meta.url)}';
    process.stdout.write(String(await claimPort(${port})));`;
  t.is(String(execFileSync(process.execPath, ['--input-type=module', '-e', program])), 'false');
});

test('a server that exits is reported with its exit code and its log', async (t) => {
  await t.throwsAsync(startServer(['sh', '-c', 'echo no disk; exit 3'], await freePort()), {
    message: 'sh exited with code 3 before it served:\nno disk',
  });
});
