/** Plants an unexpected error behind each entry point of the core. It may only affect the connection that caused it. */
import { connect } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { CLOSE } from '../../../lib/base/errors.js';
import { completeOptions } from '../../../lib/config/complete.js';
import type { Session } from '../../../lib/core/clients/session/session.js';
import type { SessionRequest, SessionSink } from '../../../lib/core/clients/session/types.js';
import { Core } from '../../../lib/core/core.js';
import type { HistoryResult } from '../../../lib/core/delivery/history/history-answer.js';
import { InvariantBroken } from '../../../lib/core/runtime/errors.js';
import { coreOptions } from '../../../lib/node/lifecycle/core-options.js';
import { Node } from '../../../lib/node/node.js';
import { frameOf } from '../../core/mutations.js';
import { call, startCluster, TestSocket, TestStream, until, within } from '../running.js';

/** Calls of the core for this channel fail. */
const BOMB = 'bomb';

class FragileCore extends Core {
  /** The error to throw; a TypeError by default. */
  fault: Error = new TypeError('planted');

  override openSession(sink: SessionSink, request: SessionRequest, now: number): Session {
    const session = super.openSession(sink, request, now);
    const { onMessage } = session;
    session.onMessage = (message, at) => {
      if ('channel' in message && message.channel === BOMB) throw this.fault;
      onMessage.call(session, message, at);
    };
    return session;
  }

  override history(...[channel, after, limit, answer, now]: Parameters<Core['history']>): void {
    // without entries, the node fails after this call, when it encodes the answer
    const broken = { entries: null } as unknown as HistoryResult;
    if (channel === BOMB) setImmediate(() => answer({ ok: true, value: broken }));
    else super.history(channel, after, limit, answer, now);
  }

  override locate(channel: string): ReturnType<Core['locate']> {
    if (channel === BOMB) throw this.fault;
    return super.locate(channel);
  }
}

interface Fragile {
  readonly node: Node;
  readonly core: FragileCore;
  readonly warnings: readonly string[];
}

async function start(t: ExecutionContext): Promise<Fragile> {
  let core!: FragileCore;
  const node = new Node(completeOptions({ port: 0 }), (options, identity, url, ports) => {
    core = new FragileCore(coreOptions(options, identity, url), ports);
    return core;
  });
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  await node.start();
  t.teardown(() => node.close({ drain: false }));
  return { node, core, warnings };
}

async function logsErrorAndServesOthers(t: ExecutionContext, { node, warnings }: Fragile): Promise<void> {
  t.is(node.stats.internalErrors, 1);
  await until(() => warnings.length === 1, 'the line in the log');
  t.regex(warnings[0]!, /^internal error: \w+: .* at .*boundary\.medium\.test/);
  t.is((await call(node, '/livez')).status, 200);
  const other = await new TestSocket(t, `${node.url}/v1/ws?user=other`).opened();
  t.is((await other.waitFor('subscribed')).channel, '@other');
}

test('an unexpected error in a request is answered with 500', async (t) => {
  const fragile = await start(t);
  const { status, body } = await call(fragile.node, `/v1/locate/${BOMB}`);
  t.is(status, 500);
  t.is(body.error.code, 'internal');
  await logsErrorAndServesOthers(t, fragile);
});

test('an upload that the client aborts does not count as an internal error', async (t) => {
  const { node, warnings } = await start(t);
  const socket = connect(Number(new URL(node.url).port), '127.0.0.1');
  socket.write(`POST /v1/publish HTTP/1.1\r\nhost: ${new URL(node.url).host}\r\ncontent-length: 100\r\n\r\n{"channel"`);
  await until(() => node.stats.httpRequests === 1, 'the request');
  socket.destroy();
  await until(() => node.stats.httpErrors === 1, 'the end of the request');
  t.is(node.stats.internalErrors, 0);
  t.deepEqual(warnings, []);
});

test('an unexpected error while handling a frame closes that WebSocket with the code `internal`', async (t) => {
  const fragile = await start(t);
  const client = await new TestSocket(t, `${fragile.node.url}/v1/ws?user=u`).opened();
  client.send({ type: 'subscribe', channel: BOMB });
  t.is((await client.waitForClose()).code, CLOSE.internal);
  await logsErrorAndServesOthers(t, fragile);
});

test('an unexpected error during an upgrade closes that WebSocket with the code `internal`', async (t) => {
  const fragile = await start(t);
  const client = new TestSocket(t, `${fragile.node.url}/v1/ws?channel=${BOMB}`);
  t.is((await client.waitForClose()).code, CLOSE.internal);
  await logsErrorAndServesOthers(t, fragile);
});

test('an unexpected error in a running stream ends the stream', async (t) => {
  const fragile = await start(t);
  const stream = await TestStream.open(t, `${fragile.node.url}/v1/subscribe?channel=${BOMB}`);
  await until(() => stream.ended, 'the end of the stream');
  await until(() => fragile.node.stats.streams === 0);
  await logsErrorAndServesOthers(t, fragile);
});

test('an unexpected error while answering a poll leads to status 500', async (t) => {
  const fragile = await start(t);
  const { status } = await call(fragile.node, `/v1/poll?channel=${BOMB}&after=start`);
  t.is(status, 500);
  t.is(fragile.node.stats.polls, 0);
  t.is(fragile.node.stats.internalErrors, 1);
});

test('an unexpected error in a frame from another node is logged with its stack, and the node keeps running', async (t) => {
  const [one, two] = await startCluster(t, 2);
  const warnings: string[] = [];
  one!.on('warning', (text) => warnings.push(text));
  // a frame that throws when its length is read
  const frame = frameOf('', '', []);
  Object.defineProperty(frame, 'length', {
    get: () => {
      throw new TypeError('planted');
    },
  });
  one!.core.onFrame(two!.core.id, frame, performance.now());
  t.is(one!.stats.internalErrors, 1);
  await until(() => warnings.some((text) => /^internal error: .* at /.test(text)), 'the line in the log');
  t.is((await call(one!, '/livez')).status, 200);
});

test('a broken invariant stops the node, which reports the error', async (t) => {
  const { node, core } = await start(t);
  const failed = new Promise<Error>((resolve) => node.once('failed', resolve));
  core.fault = new InvariantBroken('planted');
  void call(node, `/v1/locate/${BOMB}`).catch(() => undefined);
  t.is(await within(failed, 'the end of the node'), core.fault);
  await t.throwsAsync(call(node, '/livez'));
});
