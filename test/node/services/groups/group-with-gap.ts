/** A node whose group `work` has missed a message. */
import type { ExecutionContext } from 'ava';
import type { Node } from '../../../../lib/node/node.js';
import { emptyFolder } from '../../../compat/stored.js';
import { startNode } from '../../running.js';

/** The group reads `order:*`, and will get a gap in `order:a`, and the messages a2, b1 and c1. */
export async function startWithGap(t: ExecutionContext): Promise<Node> {
  const options = { data: await emptyFolder(t) };
  const first = await startNode(t, options);
  await first.consume('work', { match: 'order:*' }, () => {}).ready();
  // without a restart, the node would still keep new messages for the group's last read
  await first.close();
  const node = await startNode(t, options);
  for (const text of ['a1', 'a2', 'b1', 'c1']) await node.publish(`order:${text[0]}`, text);
  const { store } = node.core.channels;
  store.removeFirst(store.channel('order:a')!, 'size', 0);
  return node;
}
