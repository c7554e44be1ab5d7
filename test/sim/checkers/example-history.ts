/** Correct histories for tests of the checkers, and helpers to change and check them. `HistoryBody` explains their fields. */
import { type CheckOptions, HistoryChecker } from './checker.js';
import { formatEvent, type HistoryBody, type HistoryEvent, hashOf, parseEvent } from './history.js';
import type { HistoryVerdict } from './verdict.js';

/** The event of kind `K`. */
export type EventOf<K extends HistoryBody['kind']> = Extract<HistoryEvent, { kind: K }>;

/** Random numbers from 0 to 1, the same for the same seed (Mulberry32). */
export function seededRandom(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let t = Math.imul(state ^ (state >>> 15), 1 | state);
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t;
    return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32;
  };
}

export interface HistoryShape {
  readonly channels: number;
  readonly readers: number;
  readonly publishers: number;
  readonly messages: number;
}

const SHAPE: HistoryShape = { channels: 3, readers: 4, publishers: 3, messages: 300 };

/**
 * A random history without faults. Two logs take turns every 20 messages. Every reader gets every channel in the order of its
 * entries. Some publishes have an unknown result, and half of those are stored. An entry is acknowledged once two nodes hold it,
 * the number that `due` requires.
 */
export function cleanHistory(seed: number, shape: HistoryShape = SHAPE): HistoryEvent[] {
  const next = seededRandom(seed);
  const events: HistoryEvent[] = [];
  let t = 0;
  const add = (body: HistoryBody) => events.push({ t: ++t, ...body } as HistoryEvent);
  const newestNumbers = new Map<string, number>();
  const newestEntries = new Map<string, number>();
  for (let c = 0; c < shape.channels; c++) {
    for (let r = 0; r < shape.readers; r++) {
      add({ kind: 'sub', client: `r${r}`, ch: `c${c}`, after: 'now' });
      add({ kind: 'subscribed', client: `r${r}`, ch: `c${c}`, recovered: true });
    }
  }
  for (let i = 0; i < shape.messages; i++) {
    const ch = `c${Math.floor(next() * shape.channels)}`;
    const p = `p${Math.floor(next() * shape.publishers)}`;
    const n = (newestNumbers.get(`${p} ${ch}`) ?? 0) + 1;
    newestNumbers.set(`${p} ${ch}`, n);
    const hash = hashOf(`${p} ${n} ${ch}`);
    add({ kind: 'pub-invoke', p, n, ch, hash });
    const isUnknown = next() < 0.05;
    if (isUnknown && next() < 0.5) {
      add({ kind: 'pub-unknown', p, n, ch });
      continue;
    }
    const lid = `log-id-${i % 40 < 20 ? 0 : 1}`;
    const s = (newestEntries.get(lid) ?? 0) + 1;
    newestEntries.set(lid, s);
    const at = `${lid}.${s.toString(36)}`;
    add({ kind: 'hold', node: 'a', generation: 1, lid, s });
    add({ kind: 'hold', node: 'b', generation: 1, lid, s });
    add(isUnknown ? { kind: 'pub-unknown', p, n, ch } : { kind: 'pub-ok', p, n, ch, copies: 2, at, due: 2 });
    for (let r = 0; r < shape.readers; r++) add({ kind: 'callback', client: `r${r}`, ch, p, n, hash, at });
  }
  // no more faults from here on
  add({ kind: 'calm' });
  return events;
}

export function indexesOf<K extends HistoryBody['kind']>(
  events: readonly HistoryEvent[],
  kind: K,
  fits: (event: EventOf<K>) => boolean = () => true,
): number[] {
  return events.flatMap((event, index) => (event.kind === kind && fits(event as EventOf<K>) ? [index] : []));
}

export function pick<T>(items: readonly T[], next: () => number): T {
  return items[Math.floor(next() * items.length)]!;
}

export function judge(events: readonly HistoryEvent[], options: CheckOptions = { requiredCopies: 2 }): HistoryVerdict {
  const checker = new HistoryChecker(options);
  for (const event of events) checker.on(parseEvent(formatEvent(event)));
  return checker.finish();
}

export const kinds = (verdict: HistoryVerdict) => [...verdict.byKind.keys()].sort();

/**
 * Ten messages are published. The reader gets the first one, then a gap that covers all up to the seventh, then the last three.
 * `messagesBeforeGap`: how many messages it gets before the gap; only 1 is correct.
 */
export function historyWithGap(messagesBeforeGap = 1): HistoryEvent[] {
  const events: HistoryEvent[] = [
    { t: 1, kind: 'sub', client: 'r', ch: 'c', after: 'now' },
    { t: 1, kind: 'subscribed', client: 'r', ch: 'c', recovered: true },
  ];
  for (let n = 1; n <= 10; n++) {
    events.push({ t: 10 + n, kind: 'pub-invoke', p: 'p', n, ch: 'c', hash: `h${n}` });
    events.push({ t: 10 + n, kind: 'pub-ok', p: 'p', n, ch: 'c', copies: 2, at: `log-id-0.${n.toString(36)}` });
  }
  const received: HistoryEvent[] = [1, 8, 9, 10].map((n) => ({
    t: 50 + n,
    kind: 'callback',
    client: 'r',
    ch: 'c',
    p: 'p',
    n,
    hash: `h${n}`,
    at: `log-id-0.${n.toString(36)}`,
  }));
  const gap: HistoryEvent = { t: 50, kind: 'gap', client: 'r', ch: 'c', reason: 'size', position: '1~log-id-0.7' };
  received.splice(messagesBeforeGap, 0, gap);
  return [...events, ...received];
}
