/** The warnings that say how many stored messages a node drops, and why. */
import type { Dropped } from '../../core/channel/limit-changes.js';

const FLAGS = { messages: '--history', bytes: '--history-bytes', ageMs: '--history-age' } as const;

/** `isCertain`: the limits that applied before are known, so none of the messages was dropped earlier. */
export function describeShortening(dropped: readonly Dropped[], isCertain: boolean): string {
  const total = dropped.reduce((sum, { messages }) => sum + messages, 0);
  const causes = dropped.map(
    ({ limit, isOfRule, messages }) =>
      `${messages} exceed ${FLAGS[limit]}${isOfRule ? ' or their rule in --channels' : ''}`,
  );
  if (isCertain) return `retention is shorter now, so this node drops ${total} stored messages: ${causes.join(', ')}`;
  const doubt = '--data does not say which limits applied before, so they may have been removed already';
  return `this node leaves out ${total} messages of its files: ${causes.join(', ')}. The directory of ${doubt}`;
}

export function describeExpiry(messages: number, downMs: number): string {
  const seconds = Math.round(downMs / 1_000);
  return `this start drops ${messages} stored messages that passed --history-age, or their age in --channels, in the ${seconds} s for which the node was down`;
}

export function describeSmallerMemory(messages: number, bytes: number, bytesBefore: number): string {
  const [now, before] = [bytes, bytesBefore].map((size) => Math.round(size / 2 ** 20));
  return `this start drops about ${messages} stored messages because --history-memory is ${now} MiB, and was ${before} MiB`;
}
