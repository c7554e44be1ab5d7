/** What a reader of a pattern asks its node, and what it gets: the same over WebSocket, over HTTP and in the app's process. */

import { escapeControls } from '../../base/control-characters.js';
import { PUBLIC_LIMITS } from '../../base/public-limits.js';
import type { ClientMessageOf, PatternGap } from '../messages.js';
import { checkName } from '../names.js';
import { comparePlaces, parsePlace } from '../position/pattern-position.js';
import type { History } from '../queries.js';

/** A request for a page waits at most this many seconds for messages, which is well within the client's `TIMEOUTS.queryMs`. */
export const PATTERN_WAIT_S = 4;

/** The pause between the pages of a busy pattern, which makes them fewer and larger. A page costs a node as much as tens of messages. */
export const PATTERN_PACE_MS = 50;

/** Without `match` it asks about one channel; with it, `channel` is ''. */
export type PageQuestion = Pick<ClientMessageOf<'history'>, 'channel' | 'match' | 'after' | 'wait'>;

/** `messages` has entries of every kind, as a stream has. In a page of the state, `position` is the `after` of the next page. */
export interface PageAnswer extends Pick<History, 'messages' | 'position' | 'gap' | 'more'> {
  readonly gaps?: readonly PatternGap[];
  /** When the user was last kicked or refreshed, which may have changed the channels that the pattern yields. */
  readonly accessChangedAt?: number;
}

/** @throws HalodError `bad-channel` */
export function checkPattern(match: unknown): asserts match is string {
  checkName(match, PUBLIC_LIMITS.channelBytesMax, 'bad-channel', 'match');
}

let hasWarnedOfOptions = false;

/** Warns once per process about options that have no effect, because a reader whose `after` is ignored skips messages without a gap. */
export function warnOfIgnoredOptions(pattern: object, options: object): void {
  const namesExcept = (given: object, ...known: string[]): string[] =>
    Object.entries(given).flatMap(([name, value]) => (value === undefined || known.includes(name) ? [] : name));
  const ignored = [...namesExcept(pattern, 'match'), ...namesExcept(options, 'after', 'state')];
  if (hasWarnedOfOptions || ignored.length === 0) return;
  hasWarnedOfOptions = true;
  console.warn('halod: %s', `a pattern ignores ${ignored.join(', ')}; call subscribe({ match }, { after, state })`);
}

export function comparePositions(a: string, b: string): number {
  return comparePlaces(parsePlace(a), parsePlace(b));
}

/** The messages and gaps of a page in one list, in the order of their positions. */
export function itemsOf({ messages, gaps }: PageAnswer): readonly (PageAnswer['messages'][number] | PatternGap)[] {
  return gaps ? [...messages, ...gaps].sort((a, b) => comparePositions(a.position, b.position)) : messages;
}

export function starHint(channel: string): string {
  const name = escapeControls(JSON.stringify(channel));
  return `${name} is read as the name of one channel; for a pattern use { match: ${name} }, ?match= or --match`;
}

let hasHinted = false;

/** Warns once per process about a subscription to a name that looks like a pattern. */
export function hintAtPatterns(channel: string): void {
  if (hasHinted || !channel.includes('*')) return;
  hasHinted = true;
  console.warn('halod: %s', starHint(channel));
}
