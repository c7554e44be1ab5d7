/** What the other nodes learn when a signal stops an app whose node is still joining. */
import { once } from 'node:events';
import test, { type ExecutionContext } from 'ava';
import { completeOptions } from '../../../../lib/config/complete.js';
import { Core } from '../../../../lib/core/core.js';
import { coreOptions } from '../../../../lib/node/lifecycle/core-options.js';
import type { ShutDown } from '../../../../lib/node/lifecycle/shutdown/handle-signals.js';
import { Node } from '../../../../lib/node/node.js';
import { emptyFolder } from '../../../compat/stored.js';
import { startNode, until } from '../../running.js';

const OPTIONS = { slots: 64 };

/** Stops the node as soon as it knows a peer. Resolves with the states that it went through. */
async function abortJoin(t: ExecutionContext, seed: Node, data: string): Promise<string[]> {
  let shutDown!: ShutDown;
  const states: string[] = [];
  const node = new Node(
    completeOptions({ ...OPTIONS, port: 0, data, seeds: [seed.url] }),
    (options, identity, url, ports) => new Core(coreOptions(options, identity, url), ports),
    {},
    { takeShutDown: (taken) => (shutDown = taken) },
  );
  t.teardown(() => node.close({ drain: false }));
  node.on('member', ({ id }) => {
    if (id !== seed.id || states.length > 0) return;
    states.push(node.state);
    void shutDown(1_000, { isBusy: false });
    states.push(node.state);
  });
  await Promise.all([once(node, 'closed'), node.start()]);
  return states;
}

test('a joiner without history announces that it leaves', async (t) => {
  const seed = await startNode(t, OPTIONS);
  const seen: string[] = [];
  seed.on('member', ({ state }) => seen.push(state));
  t.deepEqual(await abortJoin(t, seed, await emptyFolder(t)), ['joining', 'draining']);
  await until(() => seen.includes('left'), 'the announcement');
});

test('a joiner with history on disk stops without leaving, so that it is expected back', async (t) => {
  const data = await emptyFolder(t);
  const earlier = await startNode(t, { ...OPTIONS, data });
  await earlier.publish('notes', 'only here');
  await earlier.close();
  t.deepEqual(await abortJoin(t, await startNode(t, OPTIONS), data), ['joining', 'left']);
  const restarted = await startNode(t, { ...OPTIONS, data });
  t.like((await restarted.history('notes')).messages, [{ data: 'only here' }]);
});
