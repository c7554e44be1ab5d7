/** Reports failures of an adapter that no caller is waiting to catch. */
import type { Node } from '../index.js';

/** After this many different warnings, each may be repeated. */
const REMEMBERED_MAX = 100;
/**
 * Warnings escape these characters because they may quote a name that a user has chosen. This repeats
 * base/control-characters.ts, since adapters use only the public API.
 */
const CONTROLS = /[\p{Control}\p{Bidi_Control}\p{Line_Separator}\p{Paragraph_Separator}]/gu;

const reported = new WeakMap<Node, Set<string>>();

/** Emits each text once as a `warning` of the node or, if the app does not listen for those, of the process. */
export function warn(node: Node, text: string): void {
  const texts = reported.get(node) ?? new Set();
  reported.set(node, texts);
  if (texts.has(text)) return;
  if (texts.size >= REMEMBERED_MAX) texts.clear();
  texts.add(text);
  const shown = text.replace(CONTROLS, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);
  const isAlarm = false;
  const hasListeners = node.emit('warning', shown, isAlarm);
  if (!hasListeners) process.emitWarning(shown, 'HalodWarning');
}
