/** Requests that have waited in the kernel's accept queue of a busy node. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { TIMEOUTS } from '../../../lib/base/timeouts.js';
import { startNode, TestSocket } from '../running.js';

const publishOf = (data: string, query = '', bytes = 0): string => {
  const body = JSON.stringify({ channel: 'room', data }).padEnd(bytes);
  const headers = `host: localhost\r\ncontent-type: application/json\r\ncontent-length: ${body.length}`;
  return `POST /v1/publish${query} HTTP/1.1\r\n${headers}\r\n\r\n${body}`;
};

const statusOf = async (socket: Socket) => String(await once(socket, 'data')).split(' ')[1];

/** Connections that are opened before `congest` wait behind fifty others. */
async function start(t: ExecutionContext) {
  const node = await startNode(t);
  await node.publish('room', 'first');
  const send = (request: string): Socket => {
    const socket = connect(Number(new URL(node.url).port), '127.0.0.1').on('error', () => undefined);
    t.teardown(() => socket.destroy());
    socket.write(request);
    return socket;
  };
  const others = Array.from({ length: 50 }, () => send(''));
  const congest = async (): Promise<void> => {
    await once(others[0]!, 'connect');
    for (let turn = 0; turn < 3; turn++) await nextTurn();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, TIMEOUTS.suspectMs + 10);
  };
  const stored = async () => (await node.history('room')).messages.map(({ data }) => data);
  return { node, send, congest, stored };
}

test.serial('writes whose callers have hung up are dropped, until the queue has been empty', async (t) => {
  const { node, send, congest, stored } = await start(t);
  const clearing = 'DELETE /v1/history/room HTTP/1.1\r\nhost: localhost\r\n\r\n';
  const requests = [clearing, publishOf('of an app'), publishOf('of a client', '?user=ann')];
  await Promise.all([...requests.map((request) => once(send(request).end().resume(), 'close')), congest()]);
  await node.publish('room', 'second');
  t.deepEqual(await stored(), ['first', 'second']);

  await once(send(publishOf('not awaited')).end().resume(), 'close');
  await node.publish('room', 'last');
  t.deepEqual(await stored(), ['first', 'second', 'not awaited', 'last']);
});

test.serial('callers that still wait are served', async (t) => {
  const { node, send, congest } = await start(t);
  const requests = [publishOf('of an app'), publishOf('of a client', '?user=ann'), publishOf('large', '', 200_000)];
  const statuses = Promise.all(requests.map((request) => statusOf(send(request))));
  const slow = send(publishOf('in two parts').slice(0, -5));
  const client = new TestSocket(t, `${node.url}/v1/ws`);
  await Promise.all([client.opened(), congest()]);
  t.deepEqual(await statuses, ['200', '200', '200']);
  slow.write(publishOf('in two parts').slice(-5));
  t.is(await statusOf(slow), '200');
  client.send({ type: 'ping' });
  await client.waitFor('pong');
});
