/** Reports failures of an adapter that no caller is waiting to catch. */
import type { Node } from '../index.js';

/** After this many different warnings, each may be repeated. */
const REMEMBERED_MAX = 100;

const reported = new WeakMap<Node, Set<string>>();

/** Emits each text once as a `warning` of the node or, if the app does not listen for those, of the process. */
export function warn(node: Node, text: string): void {
  const texts = reported.get(node) ?? new Set();
  reported.set(node, texts);
  if (texts.has(text)) return;
  if (texts.size >= REMEMBERED_MAX) texts.clear();
  texts.add(text);
  const isAlarm = false;
  const hasListeners = node.emit('warning', text, isAlarm);
  if (!hasListeners) process.emitWarning(text, 'HalodWarning');
}
