/** Starts a node without waiting until it serves, for tests in which no seed accepts it, or that need its first warnings. */
import type { ExecutionContext } from 'ava';
import { completeOptions } from '../../lib/config/complete.js';
import type { GivenOptions } from '../../lib/config/options.js';
import { Core } from '../../lib/core/core.js';
import { coreOptions } from '../../lib/node/lifecycle/core-options.js';
import { Node } from '../../lib/node/node.js';

export function startWithoutWaiting(t: ExecutionContext, options: GivenOptions): { node: Node; warnings: string[] } {
  const node = new Node(completeOptions({ port: 0, ...options }), (complete, identity, url, ports) => {
    return new Core(coreOptions(complete, identity, url), ports);
  });
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  const started = node.start();
  t.teardown(async () => {
    // the start never completes if no seed accepts the node
    await Promise.race([started, new Promise((resolve) => setTimeout(resolve, 1_000))]);
    await node.close({ drain: false });
  });
  return { node, warnings };
}
