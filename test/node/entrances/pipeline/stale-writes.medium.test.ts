/** A write that the pipeline holds back through a stall is not taken for new, and none is tried again for a caller that has gone. */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { WebSocket } from 'ws';
import { CLOSE } from '../../../../lib/base/errors.js';
import { type CreateNodeOptions, createNode } from '../../../../lib/index.js';
import { post, TestSocket, until } from '../../running.js';

const publishOf = (ref: number) => ({ type: 'publish', ref, messages: [{ channel: 'room', data: ref }] });

/** After `stall`, the node is as it would be once it has stopped refusing. */
async function start(t: ExecutionContext, optionsWith: (stall: () => void) => CreateNodeOptions) {
  let wokeAt = 0;
  const stall = (): void => {
    wokeAt ||= performance.now();
  };
  const node = await createNode({
    port: 0,
    usersMay: ['read:*', 'publish:*'],
    authenticate: () => ({ user: 'ann' }),
    ...optionsWith(stall),
  });
  t.teardown(() => node.close({ drain: false }));
  node.core.channels.lease.isStale = (readAt) => readAt < wokeAt;
  const stored = async () => (await node.history('room')).messages.map(({ data }) => data);
  const open = () => new TestSocket(t, `${node.url}/v1/ws`).opened();
  return { node, stall, stored, open };
}

for (const hook of ['authenticate', 'onPublish'] as const) {
  test(`a request that waits for ${hook} is refused`, async (t) => {
    const { node, stored } = await start(t, (stall) => ({
      [hook]: async () => {
        stall();
        return hook === 'authenticate' ? { user: 'ann' } : undefined;
      },
    }));
    const publish = () => post(node, '/v1/publish', { channel: 'room', data: 1 });
    t.like(await publish(), { body: { error: { code: 'copies' } } });
    t.deepEqual(await stored(), []);
    t.like(await publish(), { status: 200 });
  });
}

test('a frame that waits for a hook is refused, and a later one is stored', async (t) => {
  const { stored, open } = await start(t, (stall) => ({ onPublish: async () => stall() }));
  const socket = await open();
  socket.send(publishOf(1));
  t.like(await socket.waitFor('error'), { ref: 1, error: { code: 'copies', retry: true } });
  socket.send(publishOf(2));
  await socket.waitFor('published');
  t.deepEqual(await stored(), [2]);
});

test('a connection that waits for its quota is closed', async (t) => {
  const { stall, stored, open } = await start(t, () => ({ userMessageRate: 2 }));
  const socket = await open();
  for (let ref = 1; ref <= 50; ref++) socket.send(publishOf(ref));
  await socket.waitFor('published', 6);
  stall();
  t.is((await socket.waitForClose()).code, CLOSE.draining);
  t.false((await stored()).includes(50));
});

test('commands that wait with the first frame for its token are dropped', async (t) => {
  const { node, stored } = await start(t, (stall) => ({
    authenticate: async () => {
      await pause(1);
      stall();
      return { user: 'ann' };
    },
    centrifugo: true,
  }));
  const socket = new WebSocket(`${node.url.replace('http', 'ws')}/connection/websocket`);
  await once(socket, 'open');
  socket.send('{"id":1,"connect":{}}\n{"id":2,"publish":{"channel":"room","data":1}}');
  const [, reason] = await once(socket, 'close');
  t.is(String(reason), 'shutdown');
  t.deepEqual(await stored(), []);
});

for (const hasDisk of [false, true]) {
  test(`revocations are refused right after a stall, by a node ${hasDisk ? 'with' : 'without'} a disk`, async (t) => {
    const data = mkdtempSync(join(tmpdir(), 'halod-'));
    t.teardown(() => rmSync(data, { recursive: true }));
    const { node } = await start(t, () => (hasDisk ? { data } : {}));
    node.core.channels.lease.isStale = () => true;
    // AVA forgives a rejection that is handled later, but it would end a real process
    const onUnhandled = (): void => t.fail('a rejection was not handled in time');
    process.on('unhandledRejection', onUnhandled);
    t.teardown(() => void process.off('unhandledRejection', onUnhandled));
    const refusal = { code: 'unavailable' };
    await t.throwsAsync(node.kick('ann', 'room'), refusal);
    await t.throwsAsync(node.disconnect('ann'), refusal);
    await t.throwsAsync(node.refresh('ann'), refusal);
    await t.throwsAsync(node.revoke({ user: 'ann' }), refusal);
  });
}

test('a deletion is retried only while its caller waits', async (t) => {
  const node = await createNode({ port: 0 });
  t.teardown(() => node.close({ drain: false }));
  let attempts = 0;
  node.core.publish = ({ done }) => {
    attempts++;
    done({ ok: false, code: 'overloaded', message: '' });
  };
  const deletion = request(`${node.url}/v1/history/room`, { method: 'DELETE' }).on('error', () => undefined);
  deletion.end();
  await until(() => attempts >= 2);
  deletion.destroy();
  await until(() => node.stats.sockets === 0);
  const before = attempts;
  // longer than the longest wait between two attempts
  await pause(1_500);
  t.is(attempts, before);
});
