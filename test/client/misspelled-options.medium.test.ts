/** A misspelled option gets one warning that names the right one, and the call goes on without it. */
import test from 'ava';
import { meantName } from '../../lib/base/misspelling.js';
import { connect, publisher } from '../../lib/client/index.js';
import { createToken } from '../../lib/index.js';
import { startNode, until } from '../node/running.js';

test('each call warns once of each misspelling, and not of names that are far from all options', async (t) => {
  const warnings: string[] = [];
  console.warn = (_format, text) => warnings.push(text);
  const node = await startNode(t);
  const { url } = node;
  for (let round = 0; round < 2; round++) {
    const client = connect(url, { user: 'ann', publishDeadline: 1, theme: 'dark' } as never);
    const out = publisher(url, { api_key: 'key' } as never);
    const room = client.subscribe('room', { lats: 5, State: true } as never);
    await client.ready({ timeout: 1 } as never);
    await room.publish(1, { replace: 'id', echo: false } as never);
    await room.set('key', 1, { if_absent: true } as never);
    await room.history({ limt: 1 } as never);
    await out.publishMany([{ channel: 'room', data: 1, kep: false, orderId: 7 } as never]);
    await node.publish('room', 1, { kye: 'key' } as never);
    await node.history('room', { befor: '' } as never);
    node.subscribe('room', { afer: 'start' } as never).close();
    await createToken({ user: 'ann', secret: 'secret', channel: ['room'] } as never);
    await Promise.all([client.close(), out.close()]);
  }
  await until(() => warnings.length >= 13);
  t.deepEqual(
    warnings.map((text) => text.replace(/^the option (\w+) is ignored; did you mean (\w+)\?$/, '$1 $2')).sort(),
    [
      'State state',
      'afer after',
      'api_key apiKey',
      'befor before',
      'channel channels',
      'if_absent ifAbsent',
      'kep keep',
      'kye key',
      'lats last',
      'limt limit',
      'publishDeadline publishDeadlineMs',
      'replace replaces',
      'timeout timeoutMs',
    ],
  );
});

test('a name may have one typo or lack a part, and one of two letters may only differ in case', (t) => {
  const known = ['id', 'key', 'keep', 'presence', 'backoffCapMs'];
  t.deepEqual(
    ['ID', 'kye', 'kepp', 'presense', 'backoffCap', 'ts', 'if', 'kind', 'priority', ''].map((name) =>
      meantName(name, known),
    ),
    ['id', 'key', 'keep', 'presence', 'backoffCapMs', undefined, undefined, undefined, undefined, undefined],
  );
});
