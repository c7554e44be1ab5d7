/** All nodes compute the same tables, which takes a hundred simulated nodes a minute of CPU time unless they share the work. */
import { type Layout, LayoutCache } from '../../lib/core/cluster/table/layout.js';

/** Computes each layout once from now on. Tables stay the same but are ready sooner, so earlier runs shift the counts slightly. */
export function shareLayouts(): void {
  const compute = LayoutCache.prototype.layout.bind(new LayoutCache());
  const layouts = new Map<string, Layout>();
  LayoutCache.prototype.layout = function* (parameters, members, key) {
    if (!layouts.has(key)) layouts.set(key, yield* compute(parameters, members, key));
    return layouts.get(key)!;
  };
}
