import { once } from 'node:events';
import test from 'ava';
import { completeOptions } from '../../../../lib/config/complete.js';
import { Core } from '../../../../lib/core/core.js';
import { coreOptions } from '../../../../lib/node/lifecycle/core-options.js';
import type { ShutDown } from '../../../../lib/node/lifecycle/shutdown/handle-signals.js';
import { Node } from '../../../../lib/node/node.js';
import { within } from '../../running.js';

test("after a signal's handover, the app's subscriptions end, and its other calls still work", async (t) => {
  let shutDown!: ShutDown;
  const node = new Node(
    completeOptions({ slots: 64, port: 0 }),
    (options, identity, url, ports) => new Core(coreOptions(options, identity, url), ports),
    {},
    { takeShutDown: (taken) => (shutDown = taken) },
  );
  t.teardown(() => node.close({ drain: false }));
  await node.start();
  const ends = [once(node.subscribe('news'), 'close'), once(node.subscribe({ match: 'news:*' }), 'close')];
  await shutDown(1_000, { isBusy: false });
  await within(Promise.all([...ends, once(node.subscribe('late'), 'close')]), 'the end of the subscriptions');
  t.like(await node.publish('news', 'last'), { channel: 'news' });
});
