/** An app that has a handler of its own for a signal, with a stand-in for its node. */
import { EventEmitter, once } from 'node:events';
import { createServer } from 'node:http';
import { mock } from 'node:test';
import test from 'ava';
import { shutDownOnSignals } from '../../../../lib/node/lifecycle/shutdown/handle-signals.js';
import type { NodeEvents } from '../../../../lib/node/process/events.js';

for (const stops of [false, true]) {
  const title = stops
    ? 'an app that closes its server after a signal gets no warning'
    : 'an app that keeps serving after a signal learns of `handleSignals: false`';
  test.serial(title, async (t) => {
    const server = createServer().listen(0, '127.0.0.1');
    t.teardown(() => void server.close());
    await once(server, 'listening');
    const node = Object.assign(new EventEmitter<NodeEvents>(), { state: 'left' as const, close: async () => {} });
    const warnings: string[] = [];
    node.on('warning', (text) => warnings.push(text));
    t.teardown(shutDownOnSignals(node, async () => {}, server, 0));
    process.once('SIGINT', () => stops && server.close());

    mock.timers.enable({ apis: ['setTimeout'] });
    process.emit('SIGINT', 'SIGINT');
    await new Promise(setImmediate);
    mock.timers.runAll();
    mock.timers.reset();

    if (stops) t.deepEqual(warnings, []);
    else t.regex(warnings.join(), /set `handleSignals: false`/);
  });
}
