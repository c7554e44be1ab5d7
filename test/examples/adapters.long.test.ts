/** The adapter examples: a message that is published on one server reaches the clients of all three. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';

const TIMEOUT_MS = 120_000;

for (const [name, readingServers] of [
  ['socket-io', [1, 2, 3]],
  ['graphql', [1, 2, 3]],
  // the client of server 1 publishes, and crossws does not send a message back to its publisher
  ['crossws', [2, 3]],
  ['hocuspocus', [1, 2, 3]],
] as const) {
  test.serial(`${name} connects three servers`, async (t) => {
    const run = promisify(execFile)(process.execPath, [`dist/examples/adapters/${name}.js`], { timeout: TIMEOUT_MS });
    // the example for crossws repeats the message until both readers have it
    const lines = [...new Set((await run).stdout.trim().split('\n'))].toSorted();
    const reader = name === 'graphql' ? 'subscriber at' : 'client of';
    t.deepEqual(
      lines,
      readingServers.map((server) => `${reader} server ${server} reads dinner!`),
    );
  });
}
