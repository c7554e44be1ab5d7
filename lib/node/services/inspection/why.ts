/** Says in one sentence why a user does or does not get the messages of a channel. */

import { LIMITS } from '../../../base/limits.js';
import { formatAge, formatSize } from '../../../base/units.js';
import { KICKED } from '../../../core/clients/access/refusal-reason.js';
import type { ChannelInfo, ClusterWide, Explanation, UserIncident } from '../../../wire/client/inspection.js';
import { isProblem } from '../../access/logs/user-log.js';
import type { InspectedConnection } from './local-users.js';

interface Facts extends ClusterWide {
  readonly user: string;
  readonly connections: readonly InspectedConnection[];
  /** The newest first. */
  readonly events: readonly UserIncident[];
  readonly channel: ChannelInfo;
  /** If this channel has had no message: a channel with nearly the same name that has messages. */
  readonly similar: string | undefined;
  readonly now: number;
}

/** `predicate` is the sentence without the user's name, such as "is not connected". */
type Verdict = readonly [reason: Explanation['reason'], predicate: string];

/** A refusal, a gap or a disconnect explains what follows it for this long. */
const RECENT_MS = 60_000;
/** A client counts as slow once its backlog makes it miss messages that are published with `keep: false`. */
const SLOW_BACKLOG_BYTES = LIMITS.ephemeralQueueBytesMax;
const CHANNELS_NAMED = 5;
/** How far the cluster's time may differ between the owner of a channel and the node of its reader. */
const CLOCK_TOLERANCE_MS = 100;
const EARLIER_MESSAGES = 'a subscription gets earlier messages only with the option last or after';

const quoted = (name: string): string => JSON.stringify(name);

export function explain(facts: Facts): Pick<Explanation, 'reason' | 'message'> {
  const { user, missing } = facts;
  const [reason, predicate] = verdictOf(facts);
  const caveat = missing.length === 0 ? '' : ` (without an answer from ${missing.map(({ node }) => node).join(', ')})`;
  return { reason, message: `${quoted(user)} ${predicate}${caveat}.` };
}

function verdictOf(facts: Facts): Verdict {
  if (facts.connections.length === 0) return whyAbsent(facts);
  const subscribed = facts.connections.filter(({ isSubscribed }) => isSubscribed);
  if (subscribed.length === 0) return whyNotSubscribed(facts);
  return whyBehind(facts, subscribed) ?? whichPattern(facts) ?? whyLate(facts, subscribed) ?? whatWasPublished(facts);
}

function whyAbsent(facts: Facts): Verdict {
  const { events, channel } = facts;
  const isEndOrFailure = ({ type, action }: UserIncident): boolean => type === 'disconnect' || action === 'connect';
  const end = events.find(isEndOrFailure);
  // a refusal shortly before a normal close counts too, because a refused client often closes the connection itself
  const since = end === undefined ? 0 : end.time - (isProblem(end) ? 0 : RECENT_MS);
  const last = events.find((event) => isRefusalOf(channel, event) && event.time >= since) ?? end;
  if (last === undefined)
    return ['not-connected', 'is not connected, and no node remembers an attempt under this name'];
  const when = ago(facts, last.time);
  if (!isEndOrFailure(last)) return refused(facts, last.message, ` ${when}, and is not connected now`);
  if (last.code === 'slow') return ['behind', `was disconnected ${when} for reading too slowly, and has not come back`];
  const what = last.type === 'refusal' ? 'a connection was refused' : 'the last connection ended';
  return ['not-connected', `is not connected: ${what} ${when} (${last.code}: ${last.message})`];
}

function whyNotSubscribed(facts: Facts): Verdict {
  const { user, connections, events, channel, now } = facts;
  const currentRefusal = connections.find(({ refusal }) => refusal !== null)?.refusal;
  const connectedAt = now - Math.max(...connections.map(({ ageMs }) => ageMs));
  // the clocks of nodes differ, and a stream may be refused just before another one opens
  const logged = events.find((event) => isRefusalOf(channel, event) && event.time > connectedAt - RECENT_MS);
  // a Centrifugo client may bring a token for the channel, and then the rights of its connection are not the cause
  if (currentRefusal && !logged?.message.startsWith("the subscription's token"))
    return refused(facts, currentRefusal, '');
  if (logged !== undefined) return refused(facts, logged.message, ` ${ago(facts, logged.time)}`);
  const others = [...new Set(connections.flatMap(({ channels }) => channels))].filter((name) => name !== `@${user}`);
  const more = others.length > CHANNELS_NAMED ? ` and ${others.length - CHANNELS_NAMED} more` : '';
  const named = others.slice(0, CHANNELS_NAMED).map(quoted).join(', ') + more;
  const instead = others.length === 0 ? ' or any other shared channel' : `, only to ${named}`;
  return ['not-subscribed', `is connected, but has not subscribed to ${quoted(channel.channel)}${instead}`];
}

function refused({ channel }: Facts, message: string, when: string): Verdict {
  const name = quoted(channel.channel);
  // only the text distinguishes a kick, because it has the same error code as other refusals
  if (message.endsWith(KICKED)) return ['kicked', `was kicked from ${name}${when}`];
  return ['refused', `was refused ${name}${when}: ${message.replace(`this client may not read ${name}: `, '')}`];
}

function whyBehind(facts: Facts, subscribed: readonly InspectedConnection[]): Verdict | null {
  const { events, channel, now } = facts;
  const behind = (why: string): Verdict => ['behind', `is subscribed to ${quoted(channel.channel)}, but ${why}`];
  const backlog = Math.max(...subscribed.map((connection) => connection.backlog));
  if (backlog > SLOW_BACKLOG_BYTES) return behind(`reads too slowly: ${formatSize(backlog)} wait to be sent`);
  const recent = events.filter(({ time }) => now - time < RECENT_MS);
  const slow = recent.find(({ type, code }) => type === 'disconnect' && code === 'slow');
  if (slow !== undefined) return behind(`was disconnected ${ago(facts, slow.time)} for reading too slowly`);
  const gap = recent.find((event) => event.type === 'gap' && event.channel === channel.channel);
  if (gap !== undefined) return behind(`missed messages ${ago(facts, gap.time)} (a gap with the reason ${gap.code})`);
  return subscribed.some(({ isCatchingUp }) => isCatchingUp) ? behind('is still reading older messages') : null;
}

/** For a question about a name with `*`. The facts are about a channel of that literal name, and not about the pattern. */
function whichPattern({ channel: { channel }, connections }: Facts): Verdict | null {
  const patterns = connections.flatMap(({ pattern }) => pattern ?? []);
  if (!channel.includes('*') || patterns.length === 0) return null;
  const pattern = quoted(patterns.includes(channel) ? channel : patterns[0]!);
  return ['receiving', `reads the pattern ${pattern}; to learn what was published, ask about one of its channels`];
}

/**
 * Reports connections that subscribed after the last message. One is enough, because it may be the page on which the
 * user sees nothing.
 */
function whyLate(facts: Facts, subscribed: readonly InspectedConnection[]): Verdict | null {
  const { channel, lastPublished } = facts.channel;
  if (lastPublished === null) return null;
  const late = subscribed.filter(
    ({ subscription, pattern }) =>
      subscription?.hasGotEntry === false &&
      pattern === undefined &&
      subscription.beganAt > lastPublished - CLOCK_TOLERANCE_MS,
  );
  if (late.length === 0) return null;
  const where = late.length < subscribed.length ? ` on ${late.length} of ${subscribed.length} connections` : '';
  const when = `after its last message, which was published ${ago(facts, lastPublished)}`;
  return [
    'nothing-published',
    `subscribed to ${quoted(channel)}${where} ${when}, and has been sent nothing since; ${EARLIER_MESSAGES}`,
  ];
}

function whatWasPublished(facts: Facts): Verdict {
  const { channel, similar, connections } = facts;
  const { lastPublished, rate, retention } = channel;
  const subscribed = `is subscribed to ${quoted(channel.channel)}`;
  const isOwnerMissing = retention === null;
  if (isOwnerMissing) return ['receiving', `${subscribed}, but it is not known whether anything was published`];
  if (lastPublished === null && rate === 0) {
    const pattern = channel.channel.includes('*') ? '; a * in the name of a channel is not a pattern' : '';
    const hint = similar === undefined ? pattern : `; ${quoted(similar)} has messages`;
    return ['nothing-published', `${subscribed}, but nothing was published to it${hint}`];
  }
  const hasGotEntry = connections.some(({ subscription }) => subscription?.hasGotEntry);
  if (rate > 0 && hasGotEntry) return ['receiving', `${subscribed} and is sent its messages, ${rate} a second`];
  const caveat = hasGotEntry ? '' : `; ${EARLIER_MESSAGES}`;
  if (rate > 0) return ['receiving', `${subscribed}, which has lately had ${rate} messages a second${caveat}`];
  const last = `the last message was published ${ago(facts, lastPublished!)}`;
  // the age of a poll does not say since when its client has been polling
  const predatesConnections = connections.every(
    ({ ageMs, transport }) => transport !== 'poll' && facts.now - ageMs > lastPublished!,
  );
  if (predatesConnections)
    return ['nothing-published', `${subscribed}, but ${last}, before the user connected${caveat}`];
  return ['receiving', `${subscribed} and is up to date; ${last}${caveat}`];
}

function isRefusalOf({ channel }: ChannelInfo, event: UserIncident): boolean {
  return event.action === 'subscribe' && event.channel === channel;
}

function ago({ now }: Facts, time: number): string {
  return `${formatAge(now - time)} ago`;
}
