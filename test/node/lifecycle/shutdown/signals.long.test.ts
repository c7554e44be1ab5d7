/** `handleSignals`, in real processes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import type { GivenOptions } from '../../../../lib/config/options.js';
import { type CreateNodeOptions, createNode } from '../../../../lib/node/create-node.js';
import type { Node } from '../../../../lib/node/node.js';
import { emptyFolder } from '../../../compat/stored.js';
import { PATIENCE_MS } from '../../../process/started.js';
import { startNode, TestSocket, until, within } from '../../running.js';

const APP = fileURLToPath(new URL('signalled-app.js', import.meta.url));
/** The time limit is longer than any wait of the tests, and the preset tolerates a busy machine. */
const OPTIONS: GivenOptions = { anonymous: true, data: false, slots: 64, preset: 'wan', drainTimeoutMs: 100_000 };

async function startApp(t: ExecutionContext, handler = 'none', options: CreateNodeOptions = {}, variables = {}) {
  const env = { ...process.env, NODE_ENV: 'production', ...variables };
  const child = spawn(process.execPath, [APP, handler, JSON.stringify({ ...OPTIONS, ...options })], { env });
  t.teardown(() => child.kill('SIGKILL'));
  let stderr = '';
  child.stderr.on('data', (chunk) => (stderr += chunk));
  const closed = once(child, 'close');
  const url = String(await within(once(child.stdout, 'data'), 'the URL', PATIENCE_MS)).trim();
  return { child, url, stderr: () => stderr, exitCode: async () => (await within(closed, 'the exit'))[0] };
}

async function startInServer(t: ExecutionContext): Promise<Node> {
  const server = createServer().listen(0, '127.0.0.1');
  const node = await createNode({ ...OPTIONS, server });
  t.teardown(() => node.close({ drain: false }).then(() => void server.close()));
  return node;
}

/** Resolves once the app has the request, with a function that finishes it. */
async function beginRequest(url: string, method = 'POST', accept = '*/*'): Promise<() => Promise<string>> {
  const headers = { accept, 'transfer-encoding': 'chunked' };
  const sent = request(new URL('/', url), { method, headers, agent: false }).on('error', () => undefined);
  sent.write('note');
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  return () => {
    sent.end();
    return text(response);
  };
}

const hasMember = (node: Node, state: string): boolean => node.core.cluster().nodes.some((n) => n.state === state);

for (const [handler, code] of [
  ['is missing', 0],
  ['is missing, and signal-exit listens', 0],
  ['closes the server', 7],
  ['cuts idle connections', 7],
  ['cleans up after the node', 7],
  ['publishes long after the server has closed', 0],
  ['raises the signal again', 0],
  ['only stops its timer', 0],
] as const) {
  // the node that starts later opens the link, and only a link that the app's server has accepted keeps that open
  for (const first of ['app', 'peer']) {
    test(`if the app's handler ${handler}, a request finishes, the node leaves, and the process ends (${first} first)`, async (t) => {
      const earlier = first === 'peer' ? await startInServer(t) : null;
      const app = await startApp(t, handler, earlier ? { seeds: [earlier.url] } : {});
      const peer = earlier ?? (await startNode(t, { ...OPTIONS, seeds: [app.url] }));
      const finish = await beginRequest(app.url);
      app.child.kill('SIGTERM');
      await until(() => hasMember(peer, 'draining'), 'the handover');
      t.is(await finish(), 'stored');
      t.is(await app.exitCode(), code, app.stderr());
      t.true(hasMember(peer, 'left'));
      t.like((await peer.history('notes')).messages, [{ data: 'note' }]);
      t.is((await peer.history('farewells')).messages.length, handler.startsWith('publishes') ? 3 : 0);
      t.notRegex(app.stderr(), /HalodWarning|during the handover/);
    });
  }
}

test("the app's listeners stay as they are, and one that exits at once loses nothing, and learns how to wait", async (t) => {
  const app = await startApp(t, 'exits at once');
  const peer = await startNode(t, { ...OPTIONS, seeds: [app.url] });
  await (await beginRequest(app.url))();
  app.child.kill('SIGTERM');
  t.is(await app.exitCode(), 7, app.stderr());
  t.regex(app.stderr(), /exits during the handover.* await node\.close\(\)/);
  t.like((await peer.history('notes')).messages, [{ data: 'note' }]);
});

for (const [handler, farewells] of [
  ['exits at once', 0],
  ['publishes and exits', 1],
  ['publishes long after the server has closed', 3],
] as const) {
  test(`if the handler of a lone app ${handler}, its directory has all that was acknowledged`, async (t) => {
    const data = await emptyFolder(t);
    const app = await startApp(t, handler, { data });
    await new TestSocket(t, `${app.url}/v1/ws?channel=notes`).waitFor('subscribed');
    await (await beginRequest(app.url))();
    app.child.kill('SIGTERM');
    t.is(await app.exitCode(), farewells === 3 ? 0 : 7, app.stderr());
    t.notRegex(app.stderr(), /during the handover/);
    const next = await startNode(t, { ...OPTIONS, data });
    t.like((await next.history('notes')).messages, [{ data: 'note' }]);
    t.is((await next.history('farewells')).messages.length, farewells);
  });
}

test('if all nodes stop together, a last call fails at once instead of keeping the process', async (t) => {
  const app = await startApp(t, 'publishes long after the server has closed');
  const peer = await startNode(t, { ...OPTIONS, seeds: [app.url] });
  const finish = await beginRequest(app.url);
  app.child.kill('SIGTERM');
  await until(() => hasMember(peer, 'draining'), 'the handover');
  await peer.close();
  await finish();
  t.is(await app.exitCode(), 1);
  t.regex(app.stderr(), /the node was closed/);
});

test('many nodes of one process share one listener, and the process ends with the last of them', async (t) => {
  const app = await startApp(t, 'none', {}, { MORE_NODES: '12' });
  app.child.kill('SIGTERM');
  t.is(await app.exitCode(), 0);
  t.notRegex(app.stderr(), /MaxListeners/);
});

test('with `handleSignals: false`, a signal ends the process as it would without a node', async (t) => {
  const app = await startApp(t, 'none', { handleSignals: false });
  app.child.kill('SIGTERM');
  await app.exitCode();
  t.is(app.child.signalCode, 'SIGTERM');
});

test('a lone node waits for no event stream, and prints that it discards its data', async (t) => {
  const app = await startApp(t);
  await (await beginRequest(app.url))();
  await beginRequest(app.url, 'GET', 'text/event-stream');
  app.child.kill('SIGINT');
  t.is(await app.exitCode(), 0);
  t.regex(app.stderr(), /last copy/);
});

test('a lone node in development, which is restarted at each edit, does not warn that it discards its data', async (t) => {
  const app = await startApp(t, 'none', {}, { NODE_ENV: undefined });
  await (await beginRequest(app.url))();
  app.child.kill('SIGTERM');
  t.is(await app.exitCode(), 0);
  t.notRegex(app.stderr(), /last copy/);
});

test('a request that hangs does not keep the process beyond the time limit', async (t) => {
  const app = await startApp(t, 'none', { drainTimeoutMs: 100 });
  await beginRequest(app.url);
  app.child.kill('SIGTERM');
  t.is(await app.exitCode(), 0);
});

test('requests that arrive until the time is up are answered too', async (t) => {
  const app = await startApp(t, 'none', { drainTimeoutMs: 300 }, { STEADY_TRAFFIC: '1' });
  app.child.kill('SIGTERM');
  t.is(await app.exitCode(), 0);
  t.regex(app.stderr(), /^0 unanswered/m);
});

test('a handler can end a long GET, and use a lone node', async (t) => {
  for (const handler of ['ends open requests', 'publishes and exits']) {
    const app = await startApp(t, handler, { drainTimeoutMs: 600_000 });
    await beginRequest(app.url, 'GET');
    app.child.kill('SIGTERM');
    t.is(await app.exitCode(), 7, app.stderr());
  }
});

test('a second Ctrl-C ends the process', async (t) => {
  const app = await startApp(t);
  await beginRequest(app.url);
  const keystrokes = setInterval(() => app.child.kill('SIGINT'), 400);
  t.teardown(() => clearInterval(keystrokes));
  await app.exitCode();
  // a further keystroke may hit the process while it exits
  t.true(app.child.exitCode === 130 || app.child.signalCode === 'SIGINT');
});

test('a SIGINT that the app raises after its clean-up ends the process', async (t) => {
  const app = await startApp(t, 'raises SIGINT after a clean-up');
  app.child.kill('SIGINT');
  t.true((await app.exitCode()) === 130 || app.child.signalCode === 'SIGINT');
});

test('a node whose only peer has just left waits for a successor', async (t) => {
  const app = await startApp(t, 'none', {}, { HALOD_LOG: 'node' });
  const peer = await startNode(t, { ...OPTIONS, seeds: [app.url] });
  await peer.publish('doc', 'kept', { key: 'title' });
  await peer.close();
  await (await beginRequest(app.url))();
  app.child.kill('SIGTERM');
  await until(() => app.stderr().includes('to take over its data'), 'the wait');
  const successor = await startNode(t, { ...OPTIONS, seeds: [app.url] });
  t.is(await app.exitCode(), 0);
  t.notRegex(app.stderr(), /HalodWarning: this node waits up to/);
  t.is((await successor.channelState('doc')).get('title'), 'kept');
});
