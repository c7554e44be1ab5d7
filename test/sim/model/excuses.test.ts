/**
 * No excuse of the model hides a loss. Each has a right history that uses it, from which every message, key and job is erased
 * in turn. A rule must then fire, unless the list of losses in docs/guarantees.md names the case.
 */
import { readFileSync } from 'node:fs';
import test from 'ava';
import { SeededRandom } from '../world-random.js';
import { erasuresIn, judgeErasure, LISTED_AS, PLACES } from './erasures.js';
import { type Excuse, Excused, type LossExcuse } from './excuses.js';
import {
  type ChannelLimits,
  type Outage,
  type ReaderEvent,
  type ReaderRecord,
  type Settings,
  UserHistory,
  type Write,
} from './history.js';
import { judge } from './rules.js';

const SEED = 1;
const FAULT_AT = 20_000;
const DAY_MS = 86_400_000;

/** Users write before, during and after a fault. A subscriber, a pattern and a group get the writes of the fault when it has ended. */
interface Case {
  /** They begin at `FAULT_AT`, unless they say otherwise. */
  readonly outages?: readonly Partial<Outage>[];
  readonly faultMs?: number;
  /** What these readers get first when the fault has ended. */
  readonly gap?: { readonly to: readonly Reader[]; readonly reason: string; readonly isOfAll?: boolean };
  readonly limits?: Partial<ChannelLimits>;
  readonly settings?: Partial<Settings>;
  readonly change?: (history: UserHistory) => void;
  /** The excuses for which an erasure goes unnoticed. */
  readonly allows: readonly LossExcuse[];
}

type Reader = 'subscriber' | 'pattern' | 'group';

const READERS: readonly Reader[] = ['subscriber', 'pattern', 'group'];
const ONE_NODE: Partial<Outage> = { kind: 'unreachable', nodes: ['a'] };
const TWO_NODES: Partial<Outage> = { kind: 'unreachable', nodes: ['a', 'b'] };
const ALL_NODES: Partial<Outage> = { kind: 'down', nodes: ['a', 'b', 'c'] };
const BUT_GROUP: readonly Reader[] = ['subscriber', 'pattern'];
const GAP_OF_ALL = { to: ['pattern'], reason: 'unknown', isOfAll: true } as const;

const FULL_MEMORY: Case = {
  outages: [ONE_NODE],
  gap: { to: READERS, reason: 'size' },
  settings: { memoryBytes: 2_000 },
  allows: ['eviction', 'group-full', 'reader-got-gap'],
};
const SHORT_HISTORY: Case = {
  outages: [ONE_NODE],
  gap: { to: BUT_GROUP, reason: 'size' },
  limits: { messages: 2 },
  allows: ['reader-got-gap', 'retention'],
};
const LOST_GROUP: Case = {
  outages: [ALL_NODES],
  gap: { to: ['group'], reason: 'reset', isOfAll: true },
  change: ({ rollbacks }) => rollbacks.push({ to: 'backup', lostFrom: FAULT_AT, doubtedFrom: 0, at: FAULT_AT }),
  allows: ['group-created-again'],
};
const CLEARING: Case = {
  outages: [ONE_NODE],
  gap: { to: BUT_GROUP, reason: 'reset' },
  // without an answer, the clearing may or may not have removed what was written before it
  change: ({ writes }) => writes.push(newWrite('clear', FAULT_AT, { outcome: 'unknown' })),
  allows: ['deleted'],
};

/** A new excuse does not compile without a case. */
const CASES: Readonly<Record<Excuse, Case>> = {
  'gap-for-lost-group': LOST_GROUP,
  'gap-for-full-memory': FULL_MEMORY,
  'gap-for-rollback': {
    outages: [ALL_NODES],
    gap: { to: READERS, reason: 'lost' },
    change: ({ rollbacks }) => rollbacks.push({ to: 'journals', lostFrom: FAULT_AT, at: FAULT_AT }),
    allows: ['reader-got-gap'],
  },
  'gap-for-damage': {
    outages: [ALL_NODES],
    gap: { to: READERS, reason: 'lost' },
    change: ({ damagedAt }) => damagedAt.push(FAULT_AT),
    allows: ['reader-got-gap'],
  },
  'gap-for-merged-backup': {
    outages: [{ kind: 'down', nodes: ['a'] }],
    gap: { to: ['group'], reason: 'lost', isOfAll: true },
    change: ({ mergedAt }) => mergedAt.push(FAULT_AT),
    allows: [],
  },
  'gap-for-partition': {
    outages: [TWO_NODES],
    gap: { to: BUT_GROUP, reason: 'unknown' },
    settings: { nodes: 4 },
    allows: ['reader-got-gap'],
  },
  'gap-for-long-outage': {
    outages: [ONE_NODE],
    faultMs: 2 * DAY_MS,
    gap: { to: BUT_GROUP, reason: 'size' },
    limits: { ageMs: 7 * DAY_MS },
    change: ({ readings }) => pause(readings),
    allows: ['reader-got-gap'],
  },
  'gap-for-absent-holders': {
    outages: [{ ...TWO_NODES, from: 0, to: 500 }],
    settings: { copies: 2 },
    change: ({ readings: [subscriber] }) => {
      Object.assign(subscriber!, { after: 'start' });
      subscriber!.events.unshift({ type: 'gap', reason: 'lost', at: 100 });
    },
    allows: [],
  },
  'gap-for-kill-in-deploy': { outages: [{ killed: 3 }], gap: GAP_OF_ALL, allows: [] },
  'gap-for-stray-write': { outages: [ALL_NODES], gap: GAP_OF_ALL, allows: [] },
  'gap-for-deletion': CLEARING,
  'gap-for-retention': SHORT_HISTORY,
  'gap-for-owed-gap': {
    ...SHORT_HISTORY,
    gap: GAP_OF_ALL,
    change: ({ writes, readings }) => {
      const { text } = writes.find(({ calledAt }) => calledAt >= FAULT_AT)!;
      const { events } = readings.find(({ by }) => by === 'pattern')!;
      const missed = events.findIndex((event) => event.type === 'message' && event.text === text);
      events.splice(missed, 1);
    },
    allows: ['retention'],
  },
  'gap-for-overlapping-faults': {
    outages: [ONE_NODE, { from: FAULT_AT + 1_000 }],
    gap: GAP_OF_ALL,
    allows: [],
  },
  deleted: CLEARING,
  'edited-again': {
    change: ({ writes, readings, reads }) => {
      const { text: target } = writes[0]!;
      const [first, second] = [newWrite('edit', 9_000, { target }), newWrite('edit', 9_100, { target })];
      writes.push(first, second);
      for (const { events } of readings) events.push(deliveryOf(first), deliveryOf(second));
      reads[0] = { ...reads[0]!, texts: reads[0]!.texts.with(0, second.text) };
    },
    allows: ['edited-again'],
  },
  'reused-id': {
    // the channel may have forgotten the id, and then stores both messages
    limits: { messages: 2 },
    faultMs: 200_000,
    change: ({ writes, reads }) => {
      writes.findLast(({ kind }) => kind === 'publish')!.id = writes[0]!.id;
      reads[0] = { ...reads[0]!, texts: reads[0]!.texts.slice(1) };
    },
    allows: ['retention', 'reused-id'],
  },
  'many-nodes-away': {
    outages: [TWO_NODES],
    change: ({ reads }) => reads.unshift(...reads.map((read) => ({ ...read, ...during(FAULT_AT + 1), texts: [] }))),
    allows: [],
  },
  eviction: FULL_MEMORY,
  retention: SHORT_HISTORY,
  'key-age': { limits: { keyAgeMs: 60_000 }, allows: ['key-age'] },
  'holder-away': {
    change: ({ writes, reads, readings }) => {
      const bound = newWrite('set', 45_000, { key: 'bound', user: 'bob', isBound: true });
      writes.push(bound);
      for (const { events } of readings) events.push(deliveryOf(bound));
      reads.unshift({ ...reads[1]!, ...during(46_000), texts: [...reads[1]!.texts, bound.text] });
    },
    allows: ['holder-away'],
  },
  'reader-left': {
    change: ({ readings }) => {
      for (const reading of readings) if (reading.by !== 'group') reading.endedAt = reading.events.at(-1)!.at;
    },
    allows: ['reader-left'],
  },
  'reader-got-gap': SHORT_HISTORY,
  'forgotten-unread': {
    outages: [ONE_NODE],
    faultMs: 2 * DAY_MS,
    limits: { ageMs: 7 * DAY_MS },
    change: ({ readings }) => pause(readings),
    allows: ['forgotten-unread'],
  },
  'group-created-again': LOST_GROUP,
  'group-full': FULL_MEMORY,
};

for (const [excuse, { allows, ...given }] of Object.entries(CASES)) {
  test(`the excuse ${excuse} hides no loss that the manual does not list`, (t) => {
    const { history, settings } = record(given);
    const excused = new Excused();
    t.deepEqual(judge(history, settings, excused), []);

    const verdicts = PLACES.flatMap((place) => {
      const erasures = erasuresIn(history, place);
      t.not(erasures.length, 0, `nothing can be erased from the ${place}`);
      return erasures.map((erasure) => judgeErasure(history, settings, erasure));
    });

    t.true([...excused.excuses, ...verdicts].includes(excuse as Excuse), 'the history does not use the excuse');
    t.deepEqual([...new Set(verdicts)].filter((verdict) => verdict !== 'noticed').sort(), [...allows]);
  });
}

test('the list of losses has a row for each loss that the model allows', (t) => {
  const page = readFileSync(new URL('../../../../docs/guarantees.md', import.meta.url), 'utf8');
  const list = page.slice(page.indexOf('\n## How data can be lost'));
  for (const row of Object.values(LISTED_AS)) t.true(list.includes(`\n| ${row}`), row);
});

function record(given: Omit<Case, 'allows'>): { history: UserHistory; settings: Settings } {
  const { outages = [], faultMs = 10_000, gap } = given;
  const [history, random] = [new UserHistory(), new SeededRandom(SEED, 0)];
  const backAt = FAULT_AT + faultMs;
  const endsAt = backAt + 35_000;
  for (const outage of outages)
    history.outages.push({ kind: 'unsettled', nodes: [], from: FAULT_AT, to: backAt, ...outage });
  for (const from of [1_000, FAULT_AT, backAt + 5_000]) {
    for (const [i, kind] of (['publish', 'set', 'publish'] as const).entries()) {
      const at = from + i * 2_000 + random.below(1_000);
      history.writes.push(newWrite(kind, at, kind === 'set' ? { key: `key at ${at}` } : {}));
    }
  }
  for (const reader of READERS) {
    const isHeldUp = ({ calledAt }: Write): boolean =>
      history.outages.some(({ from, to }) => calledAt >= from && calledAt < to);
    const events = history.writes.map((write) => deliveryOf(write, isHeldUp(write) ? backAt + 2_600 : undefined));
    if (gap?.to.includes(reader))
      events.push({ type: 'gap', reason: gap.reason, isOfAll: gap.isOfAll ?? false, at: backAt + 2_500 });
    const times = { calledAt: 0, subscribedAt: 0, endedAt: endsAt };
    history.readings.push({
      user: reader,
      channel: 'room',
      ...(reader !== 'subscriber' && { by: reader }),
      ...times,
      events,
    });
  }
  for (const [kind, written] of [
    ['history', 'publish'],
    ['state', 'set'],
  ] as const) {
    const texts = history.writes.filter((write) => write.kind === written).map(({ text }) => text);
    history.reads.push({ kind, by: 'a', channel: 'room', ...during(endsAt), texts });
  }
  given.change?.(history);
  for (const { events } of history.readings) events.sort((a, b) => a.at - b.at);
  const limits = { messages: 100, bytes: 100_000, ageMs: 3_600_000, ...given.limits };
  const cluster = { acks: 2, copies: 3, nodes: 3, memoryBytes: 1_000_000, noticeMs: 4_000, meetMs: 2_000 };
  return { history, settings: { ...cluster, limitsOf: () => limits, ...given.settings } };
}

function newWrite(kind: Write['kind'], at: number, fields: Partial<Write>): Write {
  const text = `${kind} at ${at}`;
  return { kind, text, id: text, channel: 'room', user: 'ann', bytes: 10, outcome: 'stored', ...during(at), ...fields };
}

function deliveryOf({ text, returnedAt }: Write, at = returnedAt): ReaderEvent {
  return { type: 'message', text, id: text, at };
}

function during(at: number): { calledAt: number; returnedAt: number } {
  return { calledAt: at, returnedAt: at + 2 };
}

/** The readers are away for as long as the fault lasts. */
function pause(readings: readonly ReaderRecord[]): void {
  for (const reading of readings) Object.assign(reading, { pauses: [{ from: FAULT_AT, to: FAULT_AT + 2 * DAY_MS }] });
}
