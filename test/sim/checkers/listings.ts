/**
 * Checks the answers of nodes to queries for history. They must be in order and without duplicates, and may only lack the
 * oldest messages, which are beyond the limits of retention. At the end of the run, all nodes must give the same answers.
 */
import type { HistoryEvent } from './history.js';
import { CLOCK_TOLERANCE_MS, describe, type Message, type Messages } from './messages.js';
import type { HistoryVerdict } from './verdict.js';

export type Listing = Extract<HistoryEvent, { kind: 'listed' }>;

export function judgeListings(messages: Messages, listings: readonly Listing[], verdict: HistoryVerdict): void {
  let first: { readonly node: string; readonly text: string } | undefined;
  for (const listing of listings) {
    judgeListing(messages, listing, verdict);
    if (!listing.atRest) continue;
    const text = listing.messages.join(' ');
    first ??= { node: listing.node, text };
    if (text !== first.text)
      verdict.report('different-listings', `${listing.node} and ${first.node} list ${messages.channel} differently`);
  }
}

function judgeListing(messages: Messages, listing: Listing, verdict: HistoryVerdict): void {
  const listed = listing.messages.map(([publisher, number]) => messages.get(publisher, number));
  // if retention has removed the first of a message's two entries, the message is listed at the place of the second
  const ordered = listed.filter(({ mayComeAgain }) => !mayComeAgain);
  const where = `${listing.node} at ${listing.t.toFixed(0)} ms`;
  const distinct = new Set(listed);
  const kindIfMissing = listing.atRest ? 'unlisted' : 'unread';
  if (distinct.size < listed.length) verdict.report('listed-twice', `${where}: ${messages.channel}`);
  judgeOrder(messages, ordered, where, verdict);
  for (const message of listed) {
    if (messages.wasDeletedBefore(message, listing.askedAt))
      verdict.report('undeleted', `${where} lists ${describe(messages.channel, message)}`);
  }
  // the listed message that was acknowledged first; messages published well after that are newer, so they must be listed too
  const oldest = ordered.reduce<Message | undefined>(
    (a, b) => (a === undefined || b.acknowledgedAt < a.acknowledgedAt ? b : a),
    undefined,
  );
  // messages that were stored but not acknowledged when the node answered count towards the limit as well
  const isInFlight = (m: Message) => !listing.atRest && m.invokedAt <= listing.t && listing.askedAt < m.acknowledgedAt;
  const storedMax = listed.length + messages.all.filter((m) => !distinct.has(m) && isInFlight(m)).length;
  for (const message of messages.all) {
    if (message.outcome !== 'ok' || message.acknowledgedAt > listing.askedAt || distinct.has(message)) continue;
    if (messages.mayBeDeleted(message)) continue;
    const name = describe(messages.channel, message);
    if (storedMax < listing.limit)
      verdict.report(kindIfMissing, `${where} lacks ${name}, but lists only ${listed.length} of ${listing.limit}`);
    else if (oldest !== undefined && isBefore(oldest, message))
      verdict.report(kindIfMissing, `${where} lacks ${name}, but has the older ${oldest.publisher} ${oldest.number}`);
  }
}

function judgeOrder(messages: Messages, listed: readonly Message[], where: string, verdict: HistoryVerdict): void {
  /** Publisher → the highest number listed so far. */
  const highestNumbers = new Map<string, number>();
  /** The most recently published message listed so far. */
  let newest: Message | undefined;
  for (const message of listed) {
    const { publisher, number, unordered } = message;
    const highest = unordered ? 0 : (highestNumbers.get(publisher) ?? 0);
    const name = describe(messages.channel, message);
    if (highest > number && !messages.hasFailureBetween(publisher, number, highest))
      verdict.report('misplaced', `${where} lists ${name} after ${highest}`);
    else if (newest !== undefined && isBefore(message, newest))
      verdict.report('misplaced', `${where} lists ${name} after the newer ${newest.publisher} ${newest.number}`);
    highestNumbers.set(publisher, Math.max(highest, number));
    if (newest === undefined || message.invokedAt > newest.invokedAt) newest = message;
  }
}

/** Whether `message` must come before `other` in history. */
function isBefore(message: Message, other: Message): boolean {
  return message.acknowledgedAt + CLOCK_TOLERANCE_MS <= other.invokedAt;
}
