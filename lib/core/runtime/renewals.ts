/** State that expires on other nodes is renewed every few seconds. A node may have it for 100,000 channels, so that is done in steps. */
import type { NodeId } from '../../wire/ids.js';

const SOURCES_PER_STEP = 100;

export interface Renewal<Source, Item> {
  /** The cost of visiting one source and sending its items, in the unit of `Slices`. */
  readonly cost: number;
  visit(source: Source, add: (to: NodeId, item: Item) => void): void;
  /** Gets the items of one step for one node, in that same step. */
  send(to: NodeId, items: Item[]): void;
}

export function* renewInSteps<Source, Item>(
  sources: Iterable<Source>,
  { cost, visit, send }: Renewal<Source, Item>,
): Generator<number, void> {
  const byNode = new Map<NodeId, Item[]>();
  const add = (to: NodeId, item: Item): void => {
    if (!byNode.has(to)) byNode.set(to, []);
    byNode.get(to)!.push(item);
  };
  const sendAll = (): void => {
    for (const [to, items] of byNode) send(to, items);
    byNode.clear();
  };
  let count = 0;
  for (const source of sources) {
    visit(source, add);
    count++;
    if (count % SOURCES_PER_STEP > 0) continue;
    sendAll();
    yield SOURCES_PER_STEP * cost;
  }
  sendAll();
}
