/** Each rule finds a small wrong history, and accepts the nearest right one. All times here are in seconds. */
import test from 'ava';
import {
  type ChannelLimits,
  NEVER,
  type Outage,
  type Read,
  type ReaderEvent,
  type ReaderRecord,
  UserHistory,
  type Write,
} from './history.js';
import { judge } from './rules.js';
import { RULES, type Rule } from './violation.js';

const MEMORY_BYTES = 1_000_000;
const DAY = 86_400;

class Story {
  readonly history = new UserHistory();
  #copies = 3;
  #nodes = 3;
  limits: ChannelLimits = { messages: 100, bytes: 100_000, ageMs: 3_600_000 };

  /** Its id is its text, unless `fields` has another. */
  write(at: number, kind: Write['kind'], text: string, fields: Partial<Write> = {}): this {
    const times = { calledAt: at * 1_000, returnedAt: at * 1_000 + 10 };
    const write = { kind, text, id: text, channel: 'room', user: 'ann', bytes: 10, outcome: 'stored' };
    this.history.writes.push({ ...write, ...times, ...fields });
    return this;
  }

  set(at: number, text: string, fields: Partial<Write> = {}): this {
    return this.write(at, 'set', text, { key: 'key', ...fields });
  }

  removesOthers(at: number, count: number): this {
    for (let i = 0; i < count; i++) this.write(at, 'remove', `other ${i}`, { channel: 'other', key: `${i}` });
    return this;
  }

  read(at: number, kind: Read['kind'], ...texts: string[]): this {
    this.history.reads.push({ kind, by: 'a', channel: 'room', calledAt: at * 1_000, returnedAt: at * 1_000, texts });
    return this;
  }

  /** Ann reads from the beginning until the time `until`, and gets these texts and notices from second 9 on. */
  reader(until: number, ...got: string[]): this {
    const events = got.map((text, i): ReaderEvent => {
      const at = 9_000 + i;
      if (text === 'gap') return { at, type: 'gap', reason: 'size' };
      if (text === 'lost') return { at, type: 'gap', reason: 'lost' };
      if (text === 'gap of all') return { at, type: 'gap', reason: 'unknown', isOfAll: true };
      return text === 'cleared'
        ? { at, type: 'deleted', id: null }
        : { at, type: 'message', text, id: text, user: 'ann' };
    });
    const times = { calledAt: 0, subscribedAt: 0, endedAt: until * 1_000 };
    this.history.readings.push({ user: 'ann', channel: 'room', ...times, events });
    return this;
  }

  job(from: number, to: number, isLost = false): this {
    this.history.jobs.push({
      worker: `worker ${this.history.jobs.length}`,
      channel: 'room',
      from: from * 1_000,
      to: to * 1_000,
      ...(isLost && { lostAt: to * 1_000 }),
    });
    return this;
  }

  /** The group gets the job x at the node `givenBy`, and its acknowledgement is confirmed at the time `to`. */
  works(from: number, to: number, givenBy: string, finishedBy = givenBy): this {
    if (this.history.readings.length === 0) this.reader(200).by('group');
    const at = from * 1_000;
    const lease = { askedAt: at, givenBy, endsAt: NEVER, finishedAt: to * 1_000, finishedBy };
    this.history.readings[0]!.events.push({ at, type: 'message', text: 'x', id: 'x', lease });
    return this;
  }

  /** A worker gets the failing job at these times. The backoff is 30 s. */
  fails(times: readonly number[], isInTime = true): this {
    for (const at of times.map((time) => time * 1_000)) {
      const lease = isInTime ? { endsAt: NEVER, finishedAt: at + 10 } : { endsAt: at + 4_000 };
      this.history.failedAttempts.push({ channel: 'failing:1', at, lease, backoffMs: 30_000 });
    }
    return this;
  }

  stepsClocks(at: number, by: number): this {
    this.history.clockSteps.push({ at: at * 1_000, ms: by * 1_000 });
    return this;
  }

  losesJournalsFrom(from: number, at: number): this {
    this.history.addRollback({ to: 'journals', lostFrom: from * 1_000, at: at * 1_000 });
    return this;
  }

  /** Makes the last reader one of a pattern, or a group. */
  by(by: 'pattern' | 'group'): this {
    return this.reads({ by });
  }

  /** The last reader has asked for its messages at this time. */
  asks(at: number): this {
    return this.gets({ currentAt: at * 1_000 });
  }

  /** Changes all events of the last reader. */
  gets(fields: Partial<Pick<ReaderEvent, 'at' | 'currentAt' | 'lease'>>): this {
    for (const event of this.history.readings.at(-1)!.events) Object.assign(event, fields);
    return this;
  }

  /** The last reader gets its last event at this time. */
  lastAt(at: number): this {
    Object.assign(this.history.readings.at(-1)!.events.at(-1)!, { at: at * 1_000 });
    return this;
  }

  /** Changes the last reader. */
  reads(fields: Partial<ReaderRecord>): this {
    Object.assign(this.history.readings.at(-1)!, fields);
    return this;
  }

  reports(...texts: string[]): this {
    this.history.unreached = new Map(texts.map((text) => [text, 6_000]));
    return this;
  }

  isToldWhy(...times: number[]): this {
    this.history.errors.push(...times.map((at) => ({ user: 'ann', at: at * 1_000, code: 'unavailable' })));
    return this;
  }

  /** The last reader's first event comes before all nodes go back to the beginning, at second 5. */
  rollsBack(): this {
    Object.assign(this.history.readings.at(-1)!.events[0]!, { at: 2_000 });
    this.history.addRollback({ to: 'backup', lostFrom: 0, at: 5_000 });
    return this.away(0, 6, 'abc', 'down');
  }

  joins(at: number, ...spared: string[]): this {
    this.history.outages.push({ kind: 'unsettled', nodes: ['d'], from: at * 1_000, to: at * 1_000 + 500, spared });
    return this;
  }

  killsInDeploy(at: number): this {
    this.history.outages.push({ kind: 'unsettled', nodes: [], from: at * 1_000, to: at * 1_000 + 500, killed: 3 });
    return this;
  }

  vanishes(at: number): this {
    const period = { from: at * 1_000, to: at * 1_000 + 500 };
    this.history.outages.push({ kind: 'unsettled', nodes: [], ...period, hasVanished: true });
    return this;
  }

  returns(at: number): this {
    const times = { calledAt: at * 1_000, subscribedAt: at * 1_000, endedAt: NEVER };
    this.history.readings.push({ user: 'ann', channel: 'room', ...times, events: [] });
    return this;
  }

  away(from: number, to: number, nodes: string, kind: Outage['kind'] = 'unreachable'): this {
    this.history.outages.push({ kind, nodes: [...nodes], from: from * 1_000, to: to * 1_000 });
    return this;
  }

  keeps(limits: Partial<ChannelLimits>): this {
    this.limits = { ...this.limits, ...limits };
    return this;
  }

  hasCopies(copies: number): this {
    this.#copies = copies;
    return this;
  }

  /** Nodes a and b are cut off from c, d and e. */
  splits(from: number, to: number): this {
    this.#nodes = 5;
    return this.away(from, to, 'ab');
  }

  holds(at: number, bytes: number): this {
    this.history.memory.push({ node: 'a', at: at * 1_000, bytes, limitBytes: MEMORY_BYTES });
    return this;
  }

  /** Node a is down from the beginning, and a link between the others breaks too. */
  overlapsUntil(to: number): this {
    return this.away(0, to, 'a', 'down').away(0.5, 1, '', 'unsettled');
  }

  get broken(): Rule[] {
    const cluster = {
      acks: 2,
      copies: this.#copies,
      nodes: this.#nodes,
      memoryBytes: MEMORY_BYTES,
      noticeMs: 4_000,
      meetMs: 2_000,
    };
    return [...new Set(judge(this.history, { ...cluster, limitsOf: () => this.limits }).map(({ rule }) => rule))];
  }
}

const story = () => new Story();
const one = () => story().write(1, 'publish', 'x');
const two = () => one().write(2, 'publish', 'y');
/** With two copies, Ann reads a still empty channel from `start`, and gets this while the nodes are down. */
const whileDown = (nodes: string, ...got: string[]) =>
  story()
    .hasCopies(2)
    .write(200, 'publish', 'later')
    .away(8, 12, nodes, 'down')
    .reader(100, ...got)
    .reads({ after: 'start' });
/** It is answered so soon that only one owner can have stored it. */
const job = () => story().write(1, 'publish', 'x', { returnedAt: 1_002 });
const failing = () => story().write(1, 'publish', 'f', { channel: 'failing:1' });
/** A group with a delay of 30 s gets the job of second 1 at this time. */
const delayedUntil = (at: number) =>
  job()
    .works(at, at + 1, 'a')
    .reads({ delayMs: 30_000 });
const deleted = () => one().write(2, 'delete', 'd', { target: 'x' });
const cleared = () => one().write(2, 'clear', 'c');
const repeated = (user = 'ann') => one().write(3, 'publish', 'y', { id: 'x', user });
const twins = () => one().write(1, 'publish', 'y', { id: 'x' });
const bound = () => story().set(1, 'x', { isBound: true });
const raced = () => story().set(1, 'x', { ifAbsent: true }).set(1, 'y', { ifAbsent: true });
const removedInOutage = () =>
  story()
    .set(1, 'x')
    .write(20, 'remove', 'r', { key: 'key' })
    .away(1, 8 * DAY, 'a');
const clearedInOutage = () =>
  cleared()
    .away(1.5, 2 * DAY, 'a')
    .read(3 * DAY, 'history', 'x')
    .reader(1);
const disputedThen = (key: string) =>
  story()
    .keeps({ bytes: 4_500 })
    .set(1, 'first', { returnedAt: 1_500 })
    .write(2, 'publish', 'x', { bytes: 1_500, returnedAt: 2_002 })
    .set(3, 'large', { key, bytes: 1_500, returnedAt: 3_002 })
    .away(1, 4, 'ab');
const servedAt = (at: number) =>
  one()
    .away(0, 60, 'a')
    .reader(100, 'x')
    .gets({ at: at * 1_000 });
/** The author of a message in an outbox is back at second 30, during a partition that ends at second 40. */
const resumedAndServedAt = (at: number) =>
  story()
    .write(1, 'publish', 'x', { wasLeft: true, resumedAt: [30_000], returnedAt: 30_010 })
    .away(25, 40, 'ab')
    .reader(100, 'x')
    .gets({ at: at * 1_000 });
const backlog = (bytes: number, got: string) =>
  story().write(1, 'publish', 'x', { bytes }).reader(100, got).by('group');
/** Two messages are published in a long partition to a channel that keeps one. The reader gets these when it has healed. */
const afterLongSplit = (...got: string[]) =>
  two()
    .keeps({ messages: 1 })
    .splits(0.5, 120)
    .reader(200, ...got)
    .gets({ at: 121_000 });
const afterDays = () =>
  one()
    .away(2, 2 * DAY, 'a')
    .reader(NEVER, 'x', 'gap')
    .lastAt(2 * DAY);
const large = () => story().set(1, 'x', { bytes: 300_000 }).write(2, 'clear', 'c');

/** What the case shows, the rule, a history that breaks only this rule, and histories that break none. */
const CASES: readonly (readonly [string, Rule, Story, ...Story[]])[] = [
  [
    'a message is stored as that of another user',
    'own-login',
    story().write(1, 'publish', 'x', { user: 'bob' }).reader(100, 'x'),
    one().reader(100, 'x'),
  ],
  ['two workers have one channel at once', 'one-worker', two().job(3, 5).job(4, 6), two().job(3, 4).job(4, 6)],
  [
    'two workers have one channel after a partition, unless both sides have had it',
    'one-worker',
    two().splits(5, 30).job(10, 50).job(45, 46),
    two().splits(5, 30).job(10, 50).job(11, 12).job(45, 46),
  ],
  [
    'a pattern gives two messages in the wrong order',
    'in-order',
    two().reader(100, 'y', 'x').by('pattern'),
    two().reader(100, 'x', 'y').by('pattern'),
  ],
  [
    'a group hands out a deleted message',
    'gone-is-gone',
    deleted().reader(100, 'x').by('group').asks(3),
    deleted().reader(100, 'x').by('group').asks(1.5),
  ],
  [
    'a group repeats a message within its lease, even after a fault',
    'delivered-once',
    two()
      .reader(100, 'x', 'y', 'y')
      .by('group')
      .gets({ lease: { endsAt: 20_000 } })
      .away(2, 5, 'a'),
    two()
      .reader(100, 'x', 'y', 'y')
      .by('group')
      .gets({ lease: { endsAt: 9_000 } }),
  ],
  [
    'a reader of a pattern that begins after a split gets the wrong order',
    'in-order',
    two().away(0, 3, 'ab').reader(100, 'y', 'x').by('pattern').reads({ calledAt: 8_000 }),
    two().away(0, 3, 'ab').reader(100, 'y', 'x').by('pattern'),
  ],
  [
    'a reader waits for over 10 s, unless it is told why, or another fault follows',
    'served-soon',
    servedAt(12),
    servedAt(10),
    servedAt(12).isToldWhy(5),
    servedAt(12).away(5, 60, 'b'),
  ],
  [
    'a reader gets errors for good, although other nodes could serve it',
    'served-soon',
    servedAt(22).isToldWhy(5, 10, 15, 20),
  ],
  [
    'a message from an outbox is late although its user is back',
    'served-soon',
    resumedAndServedAt(51),
    resumedAndServedAt(41),
  ],
  [
    'a reader waits for the user of an outbox, although another reader has the message',
    'served-soon',
    resumedAndServedAt(41).reader(100, 'x'),
  ],
  ['a subscription does not become active', 'served-soon', one().reader(100).reads({ subscribedAt: NEVER })],
  [
    'a publish waits for over 10 s, unless too few nodes are up',
    'answered-soon',
    story().write(1, 'publish', 'x', { returnedAt: 12_000 }).away(0, 60, 'a'),
    story().write(1, 'publish', 'x', { returnedAt: 12_000 }).away(0, 60, 'ab'),
  ],
  [
    'a reader gets a gap for a message that is still kept',
    'gap-has-cause',
    two().away(0, 5, 'a').reader(100, 'gap', 'y'),
    two().away(0, 5, 'a').keeps({ messages: 1 }).reader(100, 'gap', 'y'),
  ],
  [
    'a pattern gets a gap after a restart of all nodes, unless a write was under way',
    'gap-has-cause',
    one().away(3, 5, 'abc', 'down').reader(100, 'x', 'gap of all').by('pattern'),
    one().away(1, 5, 'abc', 'down').reader(100, 'x', 'gap of all').by('pattern'),
  ],
  [
    'a reader from the start gets `lost`, unless all holders may be down',
    'gap-has-cause',
    whileDown('a', 'lost'),
    whileDown('ab', 'lost'),
  ],
  ['a reader gets `lost` although the last node has a copy', 'gap-has-cause', whileDown('ab', 'lost').hasCopies(3)],
  ['a reader gets `lost` in a restart of all nodes', 'gap-has-cause', whileDown('abc', 'lost')],
  [
    'a reader gets `lost` after the holders have returned',
    'gap-has-cause',
    whileDown('ab', 'lost').gets({ at: 13_000 }),
  ],
  ['absent holders cause a gap with another reason', 'gap-has-cause', whileDown('ab', 'gap')],
  ['absent holders cause a second gap', 'gap-has-cause', whileDown('ab', 'lost', 'lost')],
  [
    'absent holders cause a gap for a reader that has a message',
    'gap-has-cause',
    whileDown('ab', 'x', 'lost').write(1, 'publish', 'x'),
  ],
  [
    'absent holders cause a gap for a reader from now',
    'gap-has-cause',
    whileDown('ab', 'lost').reads({ after: 'now' }),
  ],
  [
    'absent holders cause a gap for a reader of the last messages, unless it is just subscribing',
    'gap-has-cause',
    whileDown('ab', 'lost').reads({ after: 'last-3' }),
    whileDown('ab', 'lost').reads({ after: 'last-3', calledAt: 8_900, subscribedAt: 9_000 }),
  ],
  [
    'a join costs a pattern the messages of a channel that did not move',
    'gap-has-cause',
    story().write(3, 'publish', 'x').keeps({ messages: 0 }).joins(3, 'room').reader(100, 'gap').by('pattern'),
    story().write(3, 'publish', 'x').keeps({ messages: 0 }).joins(3).reader(100, 'gap').by('pattern'),
  ],
  [
    'a reader keeps a message that a restore has undone',
    'rollback-is-noticed',
    one().reader(100, 'x').rollsBack(),
    one().reader(100, 'x', 'gap').rollsBack(),
  ],
  [
    'a message is missing, unless retention may have removed it or it has no answer',
    'nothing-lost',
    two().read(3, 'history', 'y'),
    two().keeps({ messages: 1 }).read(3, 'history', 'y'),
    two().read(4_000, 'history'),
    story().write(1, 'publish', 'x', { outcome: 'unknown' }).away(1, 1, 'a').read(3, 'history'),
  ],
  [
    'a message is missing, unless the owner may have pushed it out by repeating the latest value of a disputed key',
    'nothing-lost',
    disputedThen('other').read(30, 'history', 'large'),
    disputedThen('key').read(30, 'history', 'large'),
  ],
  [
    'a value with an id that a clearing has freed is missing after a split',
    'nothing-lost',
    cleared().set(4, 'y', { id: 'x' }).away(3, 5, 'ab').read(9, 'state'),
    one().set(4, 'y', { id: 'x' }).read(9, 'state'),
  ],
  [
    'a permanent value goes with the bound one that it replaced',
    'nothing-lost',
    bound().set(2, 'y').read(20, 'state'),
    bound().set(2, 'y').write(3, 'remove', 'r', { key: 'key', outcome: 'unknown' }).away(3, 3, 'a').read(20, 'state'),
  ],
  [
    'a refused value appears, unless it may also have been sent to the other side of a split',
    'refused-is-not-stored',
    story().set(1, 'x').set(2, 'y', { outcome: 'exists' }).read(9, 'history', 'x', 'y'),
    story().set(1, 'x').set(2, 'y', { outcome: 'exists' }).away(1, 3, 'ab').read(9, 'state', 'y'),
  ],
  [
    'a message is listed after its retry was told that it is deleted',
    'refused-is-not-stored',
    story()
      .write(1, 'publish', 'x', { outcome: 'deleted', returnedAt: 5_000 })
      .write(4, 'clear', 'c')
      .read(6, 'history', 'x'),
    story()
      .write(1, 'publish', 'x', { outcome: 'deleted', returnedAt: 5_000 })
      .write(4, 'clear', 'c')
      .read(3, 'history', 'x'),
  ],
  [
    'a claim that lost during a cut becomes the value',
    'refused-is-not-stored',
    story().set(1, 'x').set(2, 'y', { outcome: 'exists' }).away(1, 3, 'a').read(9, 'state', 'y'),
    story().set(1, 'x').set(2, 'y', { outcome: 'exists' }).away(1, 3, 'a').read(9, 'history', 'x', 'y'),
  ],
  [
    'an id of one user is stored twice without a clearing',
    'stored-once',
    repeated().read(4, 'history', 'x', 'y'),
    repeated().read(4, 'history', 'x'),
    repeated('bob').read(4, 'history', 'x', 'y'),
    repeated().write(2, 'clear', 'c').read(4, 'history', 'y'),
  ],
  [
    'a later message is listed first',
    'in-order',
    two().read(3, 'history', 'y', 'x'),
    one().write(1, 'publish', 'y').read(3, 'history', 'y', 'x'),
  ],
  [
    'deleted text is listed, unless `acks` nodes are away',
    'gone-is-gone',
    deleted().away(1.5, 4, 'a').read(3, 'history', 'x'),
    deleted().away(1.5, 4, 'ab').read(3, 'history', 'x'),
    deleted().read(2, 'history', 'x'),
  ],
  [
    'cleared text is listed once all nodes have met',
    'gone-is-gone',
    cleared().away(1.5, 4, 'a').away(2, 5, 'b').read(8, 'history', 'x'),
    cleared().away(1.5, 4, 'a').away(2, 5, 'b').read(6, 'history', 'x'),
  ],
  [
    'the text before an edit is listed',
    'gone-is-gone',
    one().write(2, 'edit', 'y', { target: 'x' }).read(3, 'history', 'x'),
    one().write(2, 'edit', 'y', { target: 'x' }).read(3, 'history', 'y'),
  ],
  ['a backup has deleted text', 'gone-from-files', deleted().read(5, 'backup', 'x'), one().read(5, 'backup', 'x')],
  ['cleared text stays on disk', 'gone-from-files', cleared().read(800, 'disk', 'x'), cleared().read(500, 'disk', 'x')],
  [
    'an older value wins, unless its write may have come late',
    'newest-value',
    story().set(1, 'x').set(2, 'y').read(3, 'state', 'x'),
    story().set(1, 'x', { outcome: 'unknown' }).away(1, 1, 'a').set(2, 'y').read(3, 'state', 'x'),
  ],
  [
    'two nodes keep different values of concurrent writes',
    'one-state',
    story().set(1, 'x').set(1, 'y').read(20, 'state', 'x').read(21, 'state', 'y'),
    story().set(1, 'x').set(1, 'y').read(20, 'state', 'y').read(21, 'state', 'y'),
  ],
  [
    'two callers win a key, unless it was removed between, even on two sides of a split',
    'one-winner',
    raced().away(0, 5, 'ab'),
    raced().write(1, 'remove', 'r', { key: 'key' }),
  ],
  [
    'an ended channel takes a message',
    'ended-is-ended',
    story().write(1, 'end', 'e').write(3, 'publish', 'x'),
    story().write(1, 'end', 'e').write(2, 'clear', 'c').write(3, 'publish', 'x'),
  ],
  [
    'a bound key does not return after a stall',
    'bound-key-stays',
    bound().reader(NEVER, 'x').away(2, 12, 'a').read(30, 'state'),
    bound().reader(NEVER, 'x').away(2, 12, 'a').read(13, 'state'),
  ],
  [
    'a bound key outlives its holder',
    'bound-key-goes',
    bound().reader(5, 'x').read(20, 'state', 'x'),
    bound().reader(5, 'x').read(7, 'state', 'x'),
  ],
  [
    'a bound key returns with a holder who was seen to leave',
    'bound-key-goes',
    bound().reader(15, 'x').returns(30).read(31, 'state', 'x'),
    bound().reader(15, 'x').away(14, 16, 'a').returns(30).read(31, 'state', 'x'),
  ],
  [
    'a key outlives its age',
    'key-expires',
    story().keeps({ keyAgeMs: 5_000 }).set(1, 'x').read(20, 'state', 'x'),
    story().keeps({ keyAgeMs: 5_000 }).set(1, 'x').read(20, 'state'),
  ],
  [
    'a reader gets a message again after a gap, unless both sides of a split may have stored it',
    'delivered-once',
    two().keeps({ messages: 1 }).reader(NEVER, 'gap', 'y', 'gap', 'y').away(0, 5, 'a'),
    two().reader(NEVER, 'x', 'gap', 'x').away(0, 5, 'ab'),
  ],
  ['a reader gets a message twice in a split', 'delivered-once', one().reader(NEVER, 'x', 'x').away(0, 5, 'ab')],
  [
    'a reader skips a message while a node begins a long absence',
    'no-silent-hole',
    two()
      .reader(NEVER, 'y')
      .away(0, 8 * DAY, 'a'),
  ],
  [
    'a removed key is back before a node has been away for a week',
    'newest-value',
    removedInOutage().read(30, 'state', 'x'),
    removedInOutage().read(9 * DAY, 'state', 'x'),
  ],
  [
    'a cleared message is back, unless it is a job and a node has been away for a day',
    'gone-is-gone',
    clearedInOutage().by('pattern'),
    clearedInOutage().by('group'),
  ],
  [
    'a removed key is back although the removals of that time have fitted into their memory',
    'newest-value',
    removedInOutage().removesOthers(20, 90).read(30, 'state', 'x'),
    removedInOutage().removesOthers(20, 100).read(30, 'state', 'x'),
  ],
  ['a reader gets a message twice', 'delivered-once', one().reader(NEVER, 'x', 'x'), one().reader(NEVER, 'x')],
  [
    "a reader misses the message of a user with another's id, without a gap",
    'no-silent-hole',
    repeated('bob').reader(NEVER, 'x'),
    repeated('bob').keeps({ messages: 0 }).away(2, 4, 'a').reader(NEVER, 'x', 'gap'),
    repeated().reader(NEVER, 'x'),
  ],
  ['a reader that has left had skipped a message', 'no-silent-hole', two().reader(3, 'y'), two().reader(3, 'x')],
  [
    'a reader is not told of a clearing',
    'deletion-reaches-readers',
    cleared().reader(NEVER, 'x'),
    cleared().reader(NEVER, 'x', 'cleared'),
  ],
  [
    'a removed key is said to exist',
    'refusal-has-cause',
    story().set(1, 'x').write(2, 'remove', 'r', { key: 'key' }).set(3, 'y', { outcome: 'exists' }),
    story().set(1, 'x').set(3, 'y', { outcome: 'exists' }),
  ],
  [
    'keys are full long after all were cleared',
    'refusal-has-cause',
    large().set(5_000, 'y', { bytes: 300_000, outcome: 'keys-full' }),
    large().set(200, 'y', { bytes: 300_000, outcome: 'keys-full' }),
  ],
  [
    'a publish fails while one node is known to be down',
    'available',
    story().away(0, 99, 'a', 'down').write(10, 'publish', 'x', { outcome: 'order' }),
    story().away(9, 99, 'a', 'down').write(10, 'publish', 'x', { outcome: 'unknown' }),
  ],
  [
    'a publish that nothing refuses is in doubt after a machine has vanished',
    'available',
    story().vanishes(2).write(20, 'publish', 'x', { user: 'ann', outcome: 'unknown' }),
    story().write(1, 'end', 'e').vanishes(2).write(20, 'publish', 'x', { user: 'ann', outcome: 'unknown' }),
  ],
  [
    'a message to an absent user is not reported after a cut',
    'unreached-is-reported',
    story().write(1, 'publish', 'x', { channel: '@bob' }).away(2, 9, 'a').reports(),
    story().write(1, 'publish', 'x', { channel: '@bob' }).away(2, 9, 'a').reports('x'),
  ],
  [
    'one fault costs a worker the lease that it renews',
    'lease-is-kept',
    story().job(1, 20, true).away(5, 30, 'a'),
    story().job(1, 20, true).away(5, 30, 'ab'),
  ],
  [
    'the job of a dead worker waits for over 10 s',
    'served-soon',
    one()
      .reader(100, 'x')
      .reads({ by: 'group', crashedAt: [3_000] })
      .gets({ at: 14_000 }),
    one()
      .reader(100, 'x')
      .reads({ by: 'group', crashedAt: [3_000] })
      .gets({ at: 12_000 }),
  ],
  [
    'the limits of a channel remove waiting work',
    'work-is-kept',
    two().keeps({ messages: 1 }).reader(100, 'gap', 'y').by('group'),
    two().keeps({ messages: 1 }).reader(100, 'gap', 'y').by('pattern'),
  ],
  [
    'a long partition costs a group a job beyond the retention',
    'work-is-kept',
    afterLongSplit('gap', 'y').by('group'),
    afterLongSplit('gap', 'y').by('pattern'),
    afterLongSplit('x', 'y').by('group'),
  ],
  [
    'a partition gives a group a gap for a channel of which it has all jobs',
    'work-is-kept',
    afterLongSplit('x', 'y', 'gap').by('group'),
  ],
  [
    'a partition gives a group a gap for all channels',
    'gap-has-cause',
    afterLongSplit('x', 'y', 'gap of all').by('group'),
    afterLongSplit('x', 'y', 'gap of all').by('pattern'),
  ],
  [
    'a group gets a gap because a write was under way when all nodes stopped',
    'gap-has-cause',
    one().away(1, 5, 'abc', 'down').reader(100, 'x', 'gap of all').by('group'),
  ],
  [
    'a group gets a gap because a node was away for days',
    'work-is-kept',
    afterDays().by('group'),
    afterDays().by('pattern'),
  ],
  [
    'retention gives a group a gap, unless the job was published while the group was being created',
    'work-is-kept',
    two().keeps({ messages: 1 }).away(0, 5, 'a').reader(100, 'gap', 'y').by('group'),
    two().keeps({ messages: 1 }).away(0, 5, 'a').reader(100, 'gap', 'y').by('group').reads({ subscribedAt: 1_500 }),
  ],
  [
    'a full node drops the work of a group that has asked to refuse instead',
    'work-is-kept',
    backlog(900_000, 'gap').reads({ refuses: true }),
    backlog(900_000, 'gap'),
  ],
  [
    'a publisher is refused although the group has little work',
    'refusal-has-cause',
    backlog(10, 'x').reads({ refuses: true }).write(2, 'publish', 'y', { outcome: 'overloaded' }),
    backlog(900_000, 'x').reads({ refuses: true }).write(2, 'publish', 'y', { outcome: 'overloaded' }),
  ],
  [
    'a reader gets a needless gap long after overlapping faults',
    'gap-has-cause',
    one().overlapsUntil(20).reader(100, 'x', 'gap').lastAt(31),
    one().overlapsUntil(20).reader(100, 'x', 'gap').lastAt(29),
  ],
  [
    'a reader still waits 10 s after overlapping faults',
    'served-soon',
    one().overlapsUntil(60).reader(100, 'x').lastAt(71),
    one().overlapsUntil(60).reader(100, 'x').lastAt(69),
  ],
  [
    'a publisher still waits 10 s after overlapping faults',
    'answered-soon',
    story().overlapsUntil(60).write(20, 'publish', 'x', { returnedAt: 71_000 }),
    story().overlapsUntil(60).write(20, 'publish', 'x', { returnedAt: 69_000 }),
  ],
  [
    'faults cost a worker its lease although they do not overlap',
    'lease-is-kept',
    story().job(1, 20, true).away(2, 5, 'a').away(15, 30, 'b'),
    story().job(1, 20, true).overlapsUntil(30),
  ],
  [
    'overlapping faults repeat a job',
    'delivered-once',
    two().overlapsUntil(20).reader(100, 'x', 'y', 'y').by('group'),
    two().overlapsUntil(20).reader(100, 'x', 'y').by('group'),
  ],
  [
    'a job that was finished before a partition runs again, unless it was under way when that began',
    'delivered-once',
    job().works(2, 3, 'c').splits(5, 30).works(20, 21, 'a'),
    job().works(2, 6, 'c').splits(5, 30).works(20, 21, 'a'),
    job().works(2, 4.9, 'c').splits(5, 30).works(40, 41, 'c'),
  ],
  [
    'a finished job runs again in a partition, unless its slot may have moved while it was open',
    'delivered-once',
    job().works(2, 3, 'c').away(4, 6, 'e', 'down').splits(20, 50).works(40, 41, 'a'),
    job().away(1.5, 6, 'e', 'down').works(8, 9, 'c').splits(20, 50).works(40, 41, 'a'),
  ],
  [
    'a job that one side of a partition has finished runs again, unless the other side has handed it out too',
    'delivered-once',
    job().splits(1.5, 30).works(10, 11, 'c').works(31, 32, 'd'),
    job().splits(1.5, 30).works(10, 11, 'c').works(20, 21, 'a'),
    job().splits(1.5, 30).works(10, 11, 'c').works(12, 13, 'a').works(40, 41, 'c'),
    job().splits(1.5, 30).works(10, 11, 'c', 'a').works(20, 21, 'c'),
  ],
  [
    'a finished job runs again on the other side when the partition is over',
    'delivered-once',
    job().splits(1.5, 30).works(10, 11, 'c').works(40, 41, 'a'),
  ],
  [
    'a job runs again after a partition, unless its publish may have been stored twice',
    'delivered-once',
    story().write(8, 'publish', 'x', { returnedAt: 8_002 }).splits(5, 30).works(10, 11, 'c').works(40, 41, 'c'),
    story().write(4, 'publish', 'x', { returnedAt: 8_002 }).splits(5, 30).works(10, 11, 'c').works(40, 41, 'c'),
    job().write(9, 'publish', 'y', { id: 'x' }).splits(8, 30).works(10, 11, 'c').works(40, 41, 'c'),
  ],
  [
    'a job that was finished while two nodes were down runs again when they are back',
    'delivered-once',
    job().away(1.5, 30, 'ab', 'down').works(10, 11, 'c').works(31, 32, 'a'),
  ],
  [
    'a finished job runs again while many nodes are away, unless the others may have missed its acknowledgement',
    'delivered-once',
    job().away(1.5, 6, 'a', 'down').works(4, 5, 'b').away(15, 30, 'bc', 'down').works(20, 21, 'a'),
    job().away(1.5, 16, 'a', 'down').works(4, 5, 'b').away(15, 30, 'bc', 'down').works(20, 21, 'a'),
  ],
  [
    'a finished job runs again after a restart of all nodes, unless writes were rolled back',
    'delivered-once',
    job().works(2, 3, 'a').away(4, 6, 'abc', 'down').works(9, 10, 'a'),
    job().works(2, 3, 'a').away(4, 6, 'abc', 'down').losesJournalsFrom(2.5, 5).works(9, 10, 'a'),
  ],
  [
    'a failed job comes again before its backoff is over, unless its lease has expired',
    'job-waits',
    failing().fails([2, 31]),
    failing().fails([2, 32]),
    failing().fails([2, 6], false),
  ],
  [
    'a job comes before its delay is over, unless clocks were stepped by that much',
    'job-waits',
    delayedUntil(29).stepsClocks(5, 1),
    delayedUntil(31),
    delayedUntil(29).stepsClocks(5, 3),
  ],
  ['a step of the clocks follows a job that came too early', 'job-waits', delayedUntil(29).stepsClocks(50, 300)],
  [
    'a job comes over 10 s after its delay, unless clocks were stepped by that much',
    'served-soon',
    delayedUntil(42),
    delayedUntil(40),
    delayedUntil(42).stepsClocks(5, -3),
  ],
  ['a failing job is never tried', 'work-is-kept', failing(), failing().fails([2])],
  [
    'a healthy job waits behind a failing one',
    'served-soon',
    failing().fails([2]).write(3, 'publish', 'x').works(32, 33, 'a'),
    failing().fails([2]).write(3, 'publish', 'x').works(4, 5, 'a'),
  ],
  ['overlapping faults lose a message', 'nothing-lost', two().overlapsUntil(20).read(3, 'history', 'y')],
  ['overlapping faults hide a message without a gap', 'no-silent-hole', two().overlapsUntil(20).reader(100, 'y')],
  ['overlapping faults undo a deletion', 'gone-is-gone', deleted().overlapsUntil(20).read(3, 'history', 'x')],
  [
    'overlapping faults give a group a gap',
    'gap-has-cause',
    two().overlapsUntil(20).reader(100, 'gap of all', 'x', 'y').by('group'),
    two().overlapsUntil(20).reader(100, 'gap of all', 'x', 'y').by('pattern'),
  ],
  [
    'a deploy that has killed nodes gives a group a gap',
    'gap-has-cause',
    two().killsInDeploy(3).reader(100, 'gap of all', 'x', 'y').by('group'),
    two().killsInDeploy(3).reader(100, 'gap of all', 'x', 'y').by('pattern'),
  ],
  [
    'two concurrent messages with one id are both missing',
    'nothing-lost',
    twins().read(3, 'history'),
    twins().read(3, 'history', 'y'),
  ],
  [
    'a group gets neither of two concurrent jobs with one id',
    'no-silent-hole',
    twins().reader(100).by('group'),
    twins().reader(100, 'x').by('group'),
  ],
  ['a node exceeds its memory', 'within-memory', story().holds(1, 2 * MEMORY_BYTES), story().holds(1, 1_000)],
  ['cleared keys keep their memory', 'memory-returns', large().holds(5_000, 300_000), large().holds(200, 300_000)],
];

for (const [what, rule, wrong, ...right] of CASES) {
  test(`${rule} is broken if ${what}`, (t) => {
    t.deepEqual(wrong.broken, [rule]);
    for (const [i, history] of right.entries()) t.deepEqual(history.broken, [], `right history ${i + 1}`);
  });
}

test('every rule has a case', (t) => {
  t.deepEqual([...new Set(CASES.map(([, rule]) => rule))].sort(), [...RULES].sort());
});
