/** Tests of the checker for the histories that nodes return: which violation it reports for which error. */
import test from 'ava';
import { judge, kinds } from './example-history.js';
import type { HistoryEvent } from './history.js';

/** A message, identified by its publisher and number. */
type Message = readonly [p: string, n: number];

/** Messages of two publishers in turn, one per second, each acknowledged after 5 ms. */
const PUBLISHED: readonly Message[] = Array.from({ length: 8 }, (_, i) => [i % 2 === 0 ? 'a' : 'b', (i >> 1) + 1]);

/** Returns the kinds of violations if each node returns one of these listings, by default after the run and with limit 5. */
function violationsOf(
  ...listings: readonly (readonly Message[] | Partial<Extract<HistoryEvent, { kind: 'listed' }>>)[]
): string[] {
  const events = PUBLISHED.flatMap(([p, n], i): HistoryEvent[] => [
    { t: i * 1_000, kind: 'pub-invoke', ch: 'c', p, n, hash: `${p}${n}` },
    { t: i * 1_000 + 5, kind: 'pub-ok', ch: 'c', p, n, copies: 2 },
  ]);
  const listed = listings.map((listing, i): HistoryEvent => {
    const given = 'length' in listing ? { messages: listing } : listing;
    const base = {
      t: 9_000,
      kind: 'listed',
      node: `node ${i}`,
      ch: 'c',
      askedAt: 9_000,
      limit: 5,
      atRest: true,
    } as const;
    return { ...base, messages: [], ...given };
  });
  return kinds(judge([...events, ...listed]));
}

const NEWEST = PUBLISHED.slice(-5);

test('history is correct if it lists the newest messages up to the limit', (t) => {
  t.deepEqual(violationsOf(NEWEST, NEWEST), []);
  t.deepEqual(violationsOf({ messages: PUBLISHED, limit: 100 }), []);
});

test('history may only list fewer messages than the limit if there are no more', (t) => {
  t.deepEqual(violationsOf(NEWEST.slice(1)), ['unlisted']);
});

test('history must not lack a message if it has an older one', (t) => {
  t.deepEqual(violationsOf([PUBLISHED[0]!, ...NEWEST.slice(1)]), ['unlisted']);
});

test('history must have all messages that were acknowledged before the query, but need not have later ones', (t) => {
  // the third message was acknowledged at 2,005 ms
  const early = { messages: PUBLISHED.slice(0, 2), askedAt: 2_004 };
  t.deepEqual(violationsOf({ ...early, atRest: false }), []);
  t.deepEqual(violationsOf({ ...early, askedAt: 2_005, atRest: false }), ['unread']);
});

test('history must list messages in the order in which they were published, even those of different publishers', (t) => {
  const [a, b, ...rest] = NEWEST as [Message, Message, ...Message[]];
  t.deepEqual(violationsOf([b, a, ...rest]), ['misplaced']);
  t.deepEqual(violationsOf([...rest.slice(0, 1), a, b, ...rest.slice(1)]), ['misplaced']);
});

test('history must not have a message twice, and must be the same on all nodes', (t) => {
  t.deepEqual(violationsOf([...NEWEST, NEWEST.at(-1)!]), ['listed-twice']);
  t.deepEqual(violationsOf(NEWEST, PUBLISHED.slice(-6)), ['different-listings']);
});
