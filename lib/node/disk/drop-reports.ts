/** The warnings that say how many stored messages a node drops, and why. */
import type { Dropped } from '../../core/log/retention/limit-changes.js';
import { LIMIT_FLAGS } from './policy.js';

/** `isCertain`: the limits that applied before are known, so none of the messages was dropped earlier. */
export function describeShortening(dropped: readonly Dropped[], isCertain: boolean): string {
  const total = dropped.reduce((sum, { messages }) => sum + messages, 0);
  const causes = dropped.map(describeCause).join(', ');
  if (isCertain) return `retention is shorter now, so this node drops ${total} stored messages: ${causes}`;
  return `this node leaves out ${total} messages of its files: ${causes}. They may have been removed already, because its directory did not say which limits applied before. After a restore, restore again, and start with the options that halod restore prints`;
}

function describeCause({ limit, isOfRule, messages }: Dropped): string {
  if (limit === 'keyAgeMs') return `${messages} are values of keys that exceed keyAge in --channels`;
  return `${messages} exceed ${LIMIT_FLAGS[limit]}${isOfRule ? ' or their rule in --channels' : ''}`;
}

export function describeExpiry(messages: number, downMs: number): string {
  const seconds = Math.round(downMs / 1_000);
  return `this start drops ${messages} stored messages that passed --history-age, or their age in --channels, in the ${seconds} s for which the node was down`;
}

export function describeSmallerMemory(messages: number, bytes: number, bytesBefore: number): string {
  const [now, before] = [bytes, bytesBefore].map((size) => Math.round(size / 2 ** 20));
  return `this start drops about ${messages} stored messages because --history-memory is ${now} MiB, and was ${before} MiB`;
}

export function describePostponedMemory(bytes: number, bytesBefore: number): string {
  const [given, kept] = [bytes, bytesBefore].map((size) => Math.round(size / 2 ** 20));
  return `--history-memory (${given} MiB) is too small for the stored messages, so this node keeps its ${kept} MiB for now; correct the option, or restart the node once more to drop the oldest messages`;
}

export function describeRaisedMemory(fittingBytes: number, bytes: number): string {
  const [fitting, raised] = [fittingBytes, bytes].map((size) => Math.round(size / 2 ** 20));
  return `this machine has room for ${fitting} MiB of history, but the node takes ${raised} MiB to keep its stored messages, and may run out of memory; give it more, or set --history-memory to ${fitting}MiB to drop the oldest messages`;
}
