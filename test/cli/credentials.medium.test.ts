/** Which credential a command uses if it has several. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { createToken } from '../../lib/node/access/auth/create-token.js';
import { startNode } from '../node/running.js';
import { makeDirectory } from './backups.js';
import { run } from './running.js';

test('a credential in a flag overrides the environment, and an ignored token causes a warning', async (t) => {
  const [key, secret] = ['k'.repeat(32), 's'.repeat(32)];
  const node = await startNode(t, { apiKey: [key], tokenSecret: [secret] });
  const file = join(await makeDirectory(t), 'key');
  await writeFile(file, key);
  const token = await createToken({ user: 'alice', secret, channels: { sub: ['room'], pub: [] } });
  const publish = (flags: string[], environment: Record<string, string>) =>
    run(['publish', 'room', '1', '--node', node.url, ...flags], { environment });
  t.regex((await publish(['--token', token], { HALOD_API_KEY_FILE: file })).stderr, /forbidden/);
  t.is((await publish(['--api-key-file', file], { HALOD_API_KEY: 'wrong' })).code, 0);
  const withBoth = await publish([], { HALOD_API_KEY: key, HALOD_TOKEN: token });
  t.is(withBoth.code, 0);
  t.regex(withBoth.stderr, /the token is ignored/);
});
