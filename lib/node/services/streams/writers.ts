/**
 * The list of channels that a `writable` is writing. Clients may end these channels, and the nodes end one whose writer has died.
 *
 * The list is stored as keys of internal channels, which gives it replication and failover. Each key names a channel
 * that is being written, and every heartbeat sets the key again. That channel itself gets only its chunks and its end.
 */
import { plainError } from '../../../base/error-meanings.js';
import { HalodError } from '../../../base/errors.js';
import type { Entry } from '../../../wire/entry/entry.js';
import { isEnd } from '../../../wire/message-kind.js';
import { SOURCE_PREFIX } from '../../../wire/names.js';
import { historyPlace } from '../../../wire/position/after.js';
import { formatPosition } from '../../../wire/position/position.js';
import { slotOf } from '../../../wire/slot.js';
import type { Quota } from '../../access/limits/quota.js';
import { append, type CoreAccess, readHistory, readState } from '../../process/core-queries.js';

/** The channels that keep the list. There are many, to spread the heartbeats over the nodes. All nodes must agree on them. */
export const WRITER_LISTS: readonly string[] = Array.from({ length: 64 }, (_, i) => `${SOURCE_PREFIX}writers:${i}`);

/** The error with which the nodes end the channel of a silent writer. */
export const WRITER_DIED = 'the writer of this stream has died, or cannot reach the nodes';

/**
 * The errors tell a writer who has ended its channel.
 * @throws HalodError `ended` if it was a user or the app, and `aborted` if it was the nodes
 */
export async function recordHeartbeat(context: CoreAccess, channel: string): Promise<void> {
  const recorded = setKey(context, channel, 'true');
  // an end is reported even if the heartbeat cannot be stored
  const [end] = await Promise.all([firstEnd(context, channel), recorded.catch(() => undefined)]);
  if (end?.kind === 'failure' && end.data === JSON.stringify(WRITER_DIED))
    throw new HalodError(
      'aborted',
      'the nodes ended this stream because its heartbeats stopped; retry in a new channel',
    );
  if (end !== undefined) throw plainError('ended');
  await recorded;
}

/** @throws HalodError */
export function removeWriter(context: CoreAccess, channel: string): Promise<void> {
  return setKey(context, channel, 'null');
}

/**
 * Whether a client may end the channel. Also true if the channel has already ended, so that the retry of a successful
 * stop reaches the owner, which deduplicates it.
 * @throws HalodError
 */
export async function mayBeStopped(context: CoreAccess, channel: string): Promise<boolean> {
  return (await hasWriter(context, channel)) || (await firstEnd(context, channel)) !== undefined;
}

/** @throws HalodError */
export async function hasWriter(context: CoreAccess, channel: string, quotas?: readonly Quota[]): Promise<boolean> {
  const { entries } = await readState(context, listOf(channel), quotas);
  return entries.some(({ key }) => key === channel);
}

/** @throws HalodError */
export async function newestMessage(context: CoreAccess, channel: string): Promise<Entry | undefined> {
  return (await readHistory(context, channel, historyPlace({}), 1)).entries.at(-1);
}

/**
 * The end at which readers stop. After a partition, the other side's chunks or its own end may follow it. An owner accepts no
 * message after an end, so it is enough to read the last entry of each owner's log.
 */
async function firstEnd(context: CoreAccess, channel: string): Promise<Entry | undefined> {
  const { entries: newest, position } = await readHistory(context, channel, historyPlace({}), 1);
  if (position.size <= 1) return newest.find(({ kind }) => isEnd(kind));
  const beforeLast = new Map([...position].map(([log, s]) => [log, Math.max(0, s - 1)]));
  const { entries } = await readHistory(context, channel, formatPosition(beforeLast), position.size);
  return [...entries, ...newest].find(({ kind }) => isEnd(kind));
}

function listOf(channel: string): string {
  return WRITER_LISTS[slotOf(channel, WRITER_LISTS.length)]!;
}

/** Makes one attempt, because the next heartbeat is the retry. */
async function setKey(context: CoreAccess, key: string, data: string): Promise<void> {
  const message = {
    channel: listOf(key),
    key,
    data,
    user: '',
    explicitId: context.core.newId(),
    publisher: '',
    seq: 0,
  };
  const result = await append(context, message, context.now());
  if (!result.ok) throw new HalodError(result.code, result.message);
}
