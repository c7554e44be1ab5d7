/**
 * The checkers must find errors: each kind, put into a correct history at a random place, is reported as that kind. In events,
 * `n` is the number of a message of publisher `p`, and `at` its entry in a log.
 */
import test from 'ava';
import {
  cleanHistory,
  type EventOf,
  historyWithGap,
  indexesOf,
  judge,
  kinds,
  pick,
  seededRandom,
} from './example-history.js';
import { entryOf, type HistoryEvent, parseEvent } from './history.js';
import type { ViolationKind } from './verdict.js';

type Callback = EventOf<'callback'>;

/** All readers of a clean history. They all get an invented message, because otherwise they would also disagree. */
const READERS = ['r0', 'r1', 'r2', 'r3'];

/** Tells for which callbacks the message was acknowledged. */
const isAcked = (events: readonly HistoryEvent[]) => {
  const acked = new Set(
    events.flatMap((event) => (event.kind === 'pub-ok' ? [`${event.ch} ${event.p} ${event.n}`] : [])),
  );
  return (event: Callback) => acked.has(`${event.ch} ${event.p} ${event.n}`);
};

/** Indexes of the callbacks with the same reader, publisher and channel as `like`. */
function callbacksLike(events: readonly HistoryEvent[], like: Callback): number[] {
  return indexesOf(events, 'callback', (e) => e.client === like.client && e.ch === like.ch && e.p === like.p);
}

/** Tells which callbacks are a reader's last one for a publisher and channel. */
function isLastCallback(events: readonly HistoryEvent[]): (event: Callback) => boolean {
  const last = new Map<string, HistoryEvent>();
  for (const event of events) if (event.kind === 'callback') last.set(`${event.client} ${event.ch} ${event.p}`, event);
  const all = new Set(last.values());
  return (event) => all.has(event);
}

interface ErrorInHistory {
  readonly name: string;
  readonly expected: readonly ViolationKind[];
  /** Puts the error into the history. `random` returns numbers from 0 to 1. */
  plant(events: HistoryEvent[], random: () => number): void;
}

const ERRORS: readonly ErrorInHistory[] = [
  {
    name: 'an acknowledged message that one reader does not get is lost',
    expected: ['lost', 'skipped'],
    plant(events, random) {
      // the reader gets messages of the publisher before and after this one, so it has also skipped it
      const [acked, isLast] = [isAcked(events), isLastCallback(events)];
      const index = pick(
        indexesOf(events, 'callback', (e) => acked(e) && e.n > 1 && !isLast(e)),
        random,
      );
      events.splice(index, 1);
    },
  },
  {
    name: 'the last message of a publisher is lost if one reader does not get it, although no number is skipped',
    expected: ['lost'],
    plant(events, random) {
      const [acked, isLast] = [isAcked(events), isLastCallback(events)];
      const index = pick(
        indexesOf(events, 'callback', (e) => acked(e) && isLast(e)),
        random,
      );
      events.splice(index, 1);
    },
  },
  {
    name: 'an acknowledged message that no reader gets is lost',
    expected: ['lost'],
    plant(events, random) {
      const ok = events[pick(indexesOf(events, 'pub-ok'), random)] as EventOf<'pub-ok'>;
      // with all later ones, because otherwise readers would have skipped it
      const isRemoved = (e: HistoryEvent) => e.kind === 'callback' && e.ch === ok.ch && e.p === ok.p && e.n >= ok.n;
      const kept = events.filter((e) => !isRemoved(e));
      events.splice(0, events.length, ...kept);
    },
  },
  {
    name: 'a message that is delivered twice is repeated',
    expected: ['repeated'],
    plant(events, random) {
      const index = pick(indexesOf(events, 'callback'), random);
      events.splice(index + 1 + Math.floor(random() * (events.length - index)), 0, events[index]!);
    },
  },
  {
    name: 'two swapped messages of one publisher are out of order',
    expected: ['out-of-order'],
    plant(events, random) {
      const index = pick(
        indexesOf(events, 'callback', (e) => e.n > 2),
        random,
      );
      // Both must be acknowledged, with no publish between them, because the order is not guaranteed after an unknown result.
      const acked = isAcked(events);
      const chain = callbacksLike(events, events[index] as Callback).filter((i) => acked(events[i] as Callback));
      const number = (i: number) => (events[i] as Callback).n;
      const first = chain.findIndex((i, place) => place > 0 && number(i) === number(chain[place - 1]!) + 1);
      const [a, b] = [chain[first - 1]!, chain[first]!];
      const [earlier, later] = [events[a] as Callback, events[b] as Callback];
      events[a] = { ...later, t: earlier.t };
      events[b] = { ...earlier, t: later.t };
      // without their entries, because otherwise the position would go back as well
      for (const swapped of [a, b]) {
        const { at: _, ...rest } = events[swapped] as Callback;
        events[swapped] = rest;
      }
    },
  },
  {
    name: 'a message that was never published is invented',
    expected: ['invented'],
    plant(events) {
      for (const client of READERS)
        events.push({ t: 1e9, kind: 'callback', client, ch: 'c0', p: 'nobody', n: 1, hash: 'x' });
    },
  },
  {
    name: 'a message that arrives in another channel is invented there',
    expected: ['invented'],
    plant(events, random) {
      const from = events[pick(indexesOf(events, 'callback'), random)] as Callback;
      for (const client of READERS)
        events.push({ t: 1e9, kind: 'callback', client, ch: 'other', p: from.p, n: from.n, hash: from.hash });
    },
  },
  {
    name: 'a message whose data changed on the way is altered',
    expected: ['altered'],
    plant(events, random) {
      const index = pick(indexesOf(events, 'callback'), random);
      events[index] = { ...(events[index] as Callback), hash: 'damaged' };
    },
  },
  {
    name: 'a refused message must not be delivered',
    expected: ['refused-delivered'],
    plant(events, random) {
      const index = pick(indexesOf(events, 'pub-ok'), random);
      const { t, p, n, ch } = events[index] as EventOf<'pub-ok'>;
      events[index] = { t, kind: 'pub-fail', p, n, ch, code: 'too-large' };
    },
  },
  {
    name: 'readers disagree if only some of them get a message whose publish had an unknown result',
    expected: ['disagreed'],
    plant(events, random) {
      const [acked, isLast] = [isAcked(events), isLastCallback(events)];
      const index = pick(
        indexesOf(events, 'callback', (e) => acked(e) && isLast(e)),
        random,
      );
      const { p, n, ch } = events[index] as Callback;
      const ok = indexesOf(events, 'pub-ok', (e) => e.p === p && e.n === n && e.ch === ch)[0]!;
      events[ok] = { t: events[ok]!.t, kind: 'pub-unknown', p, n, ch };
      events.splice(index, 1);
    },
  },
  {
    name: 'a gap is not justified if its messages were not removed',
    expected: ['unjustified-gap'],
    plant(events, random) {
      const index = pick(
        indexesOf(events, 'callback', (e) => e.at !== undefined),
        random,
      );
      const { t, client, ch, at: entry } = events[index] as Callback;
      events[index] = { t, kind: 'gap', client, ch, reason: 'size', position: `1~${entry}` };
    },
  },
  {
    name: 'a gap that covers no messages is not justified if retention removes nothing',
    expected: ['unjustified-gap'],
    plant(events, random) {
      const index = pick(
        indexesOf(events, 'callback', (e) => e.at !== undefined),
        random,
      );
      const { t, client, ch, at: entry } = events[index] as Callback;
      events.splice(index + 1, 0, { t, kind: 'gap', client, ch, reason: 'age', position: `1~${entry}` });
    },
  },
  {
    name: 'a position must grow with each message',
    expected: ['entry-clash', 'position-back'],
    plant(events, random) {
      const chain = callbacksLike(events, events[pick(indexesOf(events, 'callback'), random)] as Callback);
      const [a, b] = [events[chain[0]!] as Callback, events[chain[1]!] as Callback];
      events[chain[1]!] = { ...b, at: a.at! };
    },
  },
  {
    name: 'two swapped messages from one log are found even if their publishers differ',
    expected: ['position-back'],
    plant(events, random) {
      const log = (e: HistoryEvent) => (e as Callback).at?.slice(0, 8);
      const ofReader = indexesOf(events, 'callback', (e) => e.client === 'r0' && e.ch === 'c0');
      const pairs = ofReader.slice(1).flatMap((b, i) => {
        const [first, second] = [events[ofReader[i]!] as Callback, events[b] as Callback];
        return first.p !== second.p && log(first) === log(second) ? [[ofReader[i]!, b] as const] : [];
      });
      const [a, b] = pick(pairs, random);
      [events[a], events[b]] = [events[b]!, events[a]!];
    },
  },
  {
    name: 'two messages must not have the same entry',
    expected: ['entry-clash'],
    plant(events, random) {
      const [index, other] = [pick(indexesOf(events, 'pub-ok'), random), indexesOf(events, 'pub-ok')[0]!];
      const changed = index === other ? indexesOf(events, 'pub-ok')[1]! : index;
      events[changed] = { ...(events[changed] as EventOf<'pub-ok'>), at: (events[other] as EventOf<'pub-ok'>).at! };
    },
  },
  {
    name: 'an acknowledgement with too few copies is found',
    expected: ['short-copies'],
    plant(events, random) {
      const index = pick(indexesOf(events, 'pub-ok'), random);
      events[index] = { ...(events[index] as EventOf<'pub-ok'>), copies: 1 };
    },
  },
  {
    name: 'an acknowledgement must not count a copy on a node that has ended',
    expected: ['short-copies'],
    plant(events) {
      const index = indexesOf(events, 'pub-ok').at(-1)!;
      events.splice(index, 0, { t: events[index]!.t, kind: 'gone', node: 'b', generation: 1 });
    },
  },
  {
    name: 'a publish without a result is unanswered',
    expected: ['unanswered'],
    plant(events, random) {
      events.splice(pick(indexesOf(events, 'pub-ok'), random), 1);
    },
  },
];

test('a correct history has no violation', (t) => {
  for (let seed = 1; seed <= 30; seed++) {
    const verdict = judge(cleanHistory(seed));
    t.deepEqual(verdict.violations, [], `seed ${seed}`);
    t.true(verdict.counts.delivered > 500 && verdict.counts.acknowledged > 200 && verdict.counts.unknown > 0);
  }
});

for (const { name, expected, plant } of ERRORS) {
  test(name, (t) => {
    for (let seed = 1; seed <= 20; seed++) {
      const events = cleanHistory(seed);
      plant(events, seededRandom(seed));
      const verdict = judge(events);
      t.deepEqual(kinds(verdict), [...expected].sort(), `seed ${seed}: ${JSON.stringify(verdict.violations)}`);
    }
  });
}

test('the files of several processes may be read in any order', (t) => {
  // without `hold` events, because copies can only be counted in events that are sorted by time
  const events = cleanHistory(7).filter((event) => event.kind !== 'hold');
  const readers = events.filter((event) => ['sub', 'subscribed', 'callback'].includes(event.kind));
  const publishers = events.filter((event) => event.kind.startsWith('pub-'));
  t.true(judge([...readers, ...publishers]).passed);
  readers.splice(indexesOf(readers, 'callback').at(-1)!, 1); // now one reader lacks a message
  t.false(judge([...readers, ...publishers]).passed);
});

test('a reader that has unsubscribed need not get more messages, but must not have skipped any before', (t) => {
  const events = cleanHistory(4);
  const half = Math.floor(events.length / 2);
  const history = events.filter((e, i) => i < half || !('client' in e && e.client === 'r1' && e.kind === 'callback'));
  history.push(...['c0', 'c1', 'c2'].map((ch) => ({ t: 1e9, kind: 'leave', client: 'r1', ch }) as const));
  t.true(judge(history).passed);
  const received = indexesOf(history, 'callback', (e) => e.client === 'r1' && e.n > 1);
  history.splice(received[Math.floor(received.length / 2)]!, 1);
  t.deepEqual(kinds(judge(history)), ['skipped']);
});

test('the messages of an `unordered` publisher may come in any order', (t) => {
  const events = cleanHistory(6).map((event) => {
    if (event.kind === 'pub-invoke') return { ...event, unordered: true as const };
    if (event.kind !== 'callback') return event;
    const { at: _, ...rest } = event;
    return rest;
  });
  const chain = callbacksLike(events, events[indexesOf(events, 'callback')[0]!] as Callback);
  [events[chain[0]!], events[chain[1]!]] = [events[chain[1]!]!, events[chain[0]!]!];
  t.true(judge(events).passed);
});

test('messages before and after a publish with an unknown result may come in any order', (t) => {
  const events: HistoryEvent[] = historyWithGap().filter((event) => event.kind !== 'callback' && event.kind !== 'gap');
  for (const n of [1, 2, 3, 5, 6, 4, 7, 8, 9, 10])
    events.push({ t: 60 + n, kind: 'callback', client: 'r', ch: 'c', p: 'p', n, hash: `h${n}` });
  t.deepEqual(kinds(judge(events)), ['out-of-order']);
  const unknown = events.map((e) => {
    return e.kind === 'pub-ok' && e.n === 5 ? ({ t: e.t, kind: 'pub-unknown', p: 'p', n: 5, ch: 'c' } as const) : e;
  });
  t.true(judge(unknown).passed);
});

test('a position names the entry of its message first', (t) => {
  t.is(entryOf('1~AAAAAAAA.1z~BBBBBBBB.2'), 'AAAAAAAA.1z');
  t.is(entryOf('1~AAAAAAAA.1z'), 'AAAAAAAA.1z');
  t.is(entryOf('1~'), undefined);
  t.is(entryOf('1!abcde!AAAAAAAA.1'), undefined, 'a position in several channels');
});

test('a damaged line in a history is an error', (t) => {
  t.throws(() => parseEvent('{"t":1,"kind":"call'));
  t.throws(() => parseEvent('{"kind":"calm"}'));
});
