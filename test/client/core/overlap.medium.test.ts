/** A client that moves to another node reads over two connections, but the application gets each message once and in order. */
import test from 'ava';
import * as fc from 'fast-check';
import type { ServerMessage } from '../../../lib/wire/messages.js';
import { message, ScriptedClient } from './script.js';

/** The message `id`, stored as entry number `index` of `log`. */
interface Entry {
  readonly log: string;
  readonly index: number;
  readonly id: string;
  /** undefined for a message without a publisher and sequence number. */
  readonly numbering: readonly [publisher: string, seq: number] | undefined;
}

const LOGS = ['log-id-1', 'log-id-2', 'log-id-3'];
/** '' stands for messages without a publisher. */
const PUBLISHERS = ['', 'publishA', 'publishB'];
const ENTRIES_MAX = 30;

/**
 * A channel's entries in the order in which a node delivers them: publishers take turns, logs follow each other or interleave,
 * and some numbers in a log belong to other channels.
 */
const anyEntries: fc.Arbitrary<readonly Entry[]> = fc
  .array(fc.record({ log: fc.nat(2), publisher: fc.nat(2), skipped: fc.nat(2) }), {
    minLength: 1,
    maxLength: ENTRIES_MAX,
  })
  .map((steps) => {
    const lastIndexes = [0, 0, 0];
    const lastSeqs = [0, 0, 0];
    return steps.map(({ log, publisher, skipped }, i): Entry => {
      lastIndexes[log]! += skipped + 1;
      const name = PUBLISHERS[publisher]!;
      const seq = ++lastSeqs[publisher]!;
      const numbering = name === '' ? undefined : ([name, seq] as const);
      return { log: LOGS[log]!, index: lastIndexes[log]!, id: numbering ? `${name}.${seq}` : `id-${i}`, numbering };
    });
  });

/** For each delivery, whether the message comes over the newer connection. */
const anyTurns = fc.array(fc.boolean(), { maxLength: 80 });

/** What a node sends to a reader at `from`: the entries after it, each with the reader's position after that entry. */
function messagesAfter(from: ReadonlyMap<string, number>, entries: readonly Entry[]): ServerMessage[] {
  const position = new Map(from);
  const sent: ServerMessage[] = [];
  for (const { log, index, id, numbering } of entries) {
    if ((position.get(log) ?? 0) >= index) continue;
    position.set(log, index);
    const others = [...position].filter(([other]) => other !== log).map(([other, n]) => `~${other}.${n.toString(36)}`);
    sent.push(message('room', id, `${log}.${index.toString(36)}${others.join('')}`, numbering));
  }
  return sent;
}

/** Parses a position: `1~`, then each log's name of 8 characters and last number in base 36, such as `log-id-1.a`. */
function parsePosition(position: string): Map<string, number> {
  const items = position.slice(2).split('~').filter(Boolean);
  return new Map(items.map((item) => [item.slice(0, 8), Number.parseInt(item.slice(9), 36)]));
}

test('each message arrives once and in order, however two overlapping connections interleave', async (t) => {
  const property = fc.property(anyEntries, fc.nat(ENTRIES_MAX), anyTurns, (entries, countBefore, turns) => {
    const s = new ScriptedClient().start();
    s.core.subscribe('room', 'start');
    const old = s.accept();
    s.confirmSubscriptions(old);
    const messages = messagesAfter(new Map(), entries);
    s.receive(old, ...messages.slice(0, countBefore));
    s.receive(old, { type: 'move', url: 'http://b', afterMs: 0, deadlineMs: 60_000 });
    // without an answer to this, the move does not finish, so both connections stay open
    s.core.subscribe('never-answered');
    s.advance(1);
    const newer = s.accept();
    const after = s.takeSent(newer, 'subscribe').find(({ channel }) => channel === 'room')!.after!;
    s.receive(newer, { type: 'subscribed', channel: 'room', position: '1~', recovered: true });
    const onOld = messages.slice(countBefore);
    const onNewer = messagesAfter(after === 'start' ? new Map() : parsePosition(after), entries);
    for (const isNewer of turns) {
      const next = (isNewer ? onNewer : onOld).shift();
      if (next !== undefined) s.receive(isNewer ? newer : old, next);
    }
    // the old connection may end at any point; the new one delivers the rest
    s.lose(old);
    for (const rest of onNewer) s.receive(newer, rest);
    const wanted = entries.map(({ id }) => id);
    if (wanted.join() !== s.seen.join()) throw new Error(`wanted ${wanted.join()}\n   saw ${s.seen.join()}`);
    const end = parsePosition(s.core.readers.get('room')!.knownPosition!);
    for (const { log, index } of entries) if ((end.get(log) ?? 0) < index) throw new Error('the position fell behind');
  });
  await t.notThrowsAsync(fc.assert(property, { seed: 1, numRuns: 500 }));
});

test('if two nodes order the logs differently, each message arrives once, and those of each publisher in order', async (t) => {
  const property = fc.property(anyEntries, anyTurns, (entries, turns) => {
    // the same entries in another order, except that those of one log or one publisher keep their order
    const reordered: Entry[] = [];
    const remaining = [...entries];
    for (let i = 0; remaining.length > 0; i++) {
      // `turns` also decides, at random, whether the first remaining entry comes next or the last one that may
      const takeLast = turns[i % Math.max(1, turns.length)] ?? false;
      const mayComeNext = (e: Entry, j: number): boolean =>
        remaining.slice(0, j).every((earlier) => earlier.log !== e.log && !haveSamePublisher(earlier, e));
      reordered.push(...remaining.splice(takeLast ? remaining.findLastIndex(mayComeNext) : 0, 1));
    }
    const s = new ScriptedClient().start();
    s.core.subscribe('room', 'start');
    const old = s.accept();
    s.confirmSubscriptions(old);
    s.receive(old, { type: 'move', url: 'http://b', afterMs: 0, deadlineMs: 60_000 });
    s.core.subscribe('never-answered');
    s.advance(1);
    const newer = s.accept();
    s.receive(newer, { type: 'subscribed', channel: 'room', position: '1~', recovered: true });
    const [onOld, onNewer] = [messagesAfter(new Map(), entries), messagesAfter(new Map(), reordered)];
    for (const isNewer of turns) {
      const next = (isNewer ? onNewer : onOld).shift();
      if (next !== undefined) s.receive(isNewer ? newer : old, next);
    }
    s.lose(old);
    for (const rest of onNewer) s.receive(newer, rest);
    const wanted = entries.map(({ id }) => id).sort();
    if (wanted.join() !== [...s.seen].sort().join())
      throw new Error(`wanted ${wanted.join()}\n   saw ${s.seen.join()}`);
    for (const name of PUBLISHERS.slice(1)) {
      const seqs = s.messages.filter((m) => m.publisher === name).map((m) => m.seq!);
      if (seqs.some((n, i) => n !== i + 1)) throw new Error(`${name} came as ${seqs.join()}`);
    }
  });
  await t.notThrowsAsync(fc.assert(property, { seed: 1, numRuns: 500 }));
});

function haveSamePublisher(a: Entry, b: Entry): boolean {
  return a.numbering !== undefined && a.numbering[0] === b.numbering?.[0];
}

/** A reader of `room` with its old connection, and the next one, which has not confirmed the subscription yet. */
function movingClient() {
  const s = new ScriptedClient().start();
  s.core.subscribe('room', '1~log-id-1.1');
  const old = s.accept();
  s.confirmSubscriptions();
  s.receive(old, { type: 'move', url: 'http://b', afterMs: 0, deadlineMs: 5_000 });
  s.advance(1);
  return { s, old, next: s.accept() };
}

for (const [reason, position] of [
  ['size', '1~log-id-1.2'],
  ['lost', '1~log-id-1.3~log-id-2-.1'],
] as const) {
  test(`a gap for \`${reason}\` on the new connection is not reported if the old one has dealt with it`, (t) => {
    const { s, old, next } = movingClient();
    const gap = { type: 'gap', channel: 'room', reason, position } as const;
    s.receive(old, message('room', 'a', 'log-id-1.3'), ...(reason === 'lost' ? [gap] : []));
    // this finishes the move, and the gap follows
    s.confirmSubscriptions(next);
    s.receive(next, gap);
    t.deepEqual(s.seen, reason === 'lost' ? ['a', 'gap:lost'] : ['a']);
  });
}

test('a gap that both connections report does not make the messages after it new again', (t) => {
  const { s, old, next } = movingClient();
  const gap = { type: 'gap', channel: 'room', reason: 'unknown', position: '1~log-id-1-.1' } as const;
  s.receive(old, gap, message('room', 'a', 'log-id-2.1~log-id-1-.1'));
  s.confirmSubscriptions(next);
  s.receive(next, gap, message('room', 'a', 'log-id-2.1~log-id-1-.1'));
  t.deepEqual(s.seen, ['gap:unknown', 'a']);
});
