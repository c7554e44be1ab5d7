/**
 * How much is kept, at least, of the channels that need more than an ordinary one: streams, dead letters, and those of
 * adapters. Every node knows these limits, because any node may hold a copy. They are not part of its retention policy.
 */
import { DEAD_LETTER_PREFIX } from '../../../wire/client/groups.js';
import type { HistoryLimits } from '../options.js';

const MIB = 1024 * 1024;
const DAY_MS = 86_400_000;

/** The count is never reached, because an entry has more than 16 bytes. */
const STREAM: HistoryLimits = { messages: 1_000_000, bytes: 16 * MIB, ageMs: 0 };
const NONE: HistoryLimits = { messages: 0, bytes: 0, ageMs: 0 };
const DEAD_LETTERS: HistoryLimits = { messages: 100_000, bytes: 32 * MIB, ageMs: 7 * DAY_MS };

/** The app may choose the first word for Socket.IO and resumable-stream, as in accounts.ts. */
const ADAPTERS: readonly (readonly [RegExp, HistoryLimits])[] = [
  // a server that loads a document replays the changes that are not saved yet, which by default are those of 10 s
  [/^#hocuspocus#/, { messages: 10_000, bytes: 16 * MIB, ageMs: 60_000 }],
  // a trigger is any text, which must not be taken for one of the names below
  [/^#graphql#/, NONE],
  // Socket.IO recovers a session and its namespace's events for two minutes by default
  [/^#[^#]+#\//, { messages: 100_000, bytes: 16 * MIB, ageMs: 120_000 }],
  [/^#[^#]+#session#/, { ...NONE, messages: 1, ageMs: 120_000 }],
  // resumable-stream expects its record of a stream to last a day; a value is computed from all its changes
  [/^#[^#]+:rs:sentinel:/, { messages: 1_000, bytes: MIB, ageMs: DAY_MS }],
  [/^#[^#]+:rs:chunk:/, STREAM],
];

/** Returns undefined for a channel that its name gives no limits. */
export function builtInLimitsOf(channel: string): HistoryLimits | undefined {
  if (!channel.startsWith('#')) return undefined;
  return channel.startsWith(DEAD_LETTER_PREFIX) ? DEAD_LETTERS : ADAPTERS.find(([name]) => name.test(channel))?.[1];
}

/** As in tokens, only a pattern that begins with `#` is taken to mean such channels. */
export function replacesBuiltInLimits(pattern = '*'): boolean {
  return pattern.startsWith('#');
}

/** A rule that limits the channel's count or bytes is the app's choice, so it holds for a stream too. */
export function streamLimitsOf(isSetByRule: (limit: 'messages' | 'bytes') => boolean): HistoryLimits {
  if (isSetByRule('messages')) return NONE;
  return isSetByRule('bytes') ? { ...STREAM, bytes: 0 } : STREAM;
}
