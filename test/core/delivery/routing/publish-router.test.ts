/** How a node forwards a publish to the owner of its channel, and returns the answer. */

import test from 'ava';
import { TIMEOUTS } from '../../../../lib/base/timeouts.js';
import { PublishRouter, ROUTING_LIMITS } from '../../../../lib/core/delivery/routing/publish-router.js';
import type { EntryRequest } from '../../../../lib/core/log/append.js';
import { Slices } from '../../../../lib/core/runtime/slices.js';
import { Timers } from '../../../../lib/core/runtime/timers.js';
import type { AppendResult, NewMessage } from '../../../../lib/wire/entry/entry.js';
import { newEntry } from '../../../../lib/wire/entry/entry-bytes.js';
import { readForwarded } from '../../../../lib/wire/entry/entry-reader.js';
import type { NodeId } from '../../../../lib/wire/ids.js';
import type { MessageKind } from '../../../../lib/wire/message-kind.js';
import { AnswersReader, AnswersWriter } from '../../../../lib/wire/peer/answers.js';
import { encodeForwards } from '../../../wire/peer/forwards-of.js';

const ME = 'me' as NodeId;
const B = 'b' as NodeId;
const C = 'c' as NodeId;
const { retryMs } = ROUTING_LIMITS;
const deadlineMs = TIMEOUTS.routeMs;

interface Sent {
  readonly to: NodeId;
  /** The router's number for the publish, which the answer repeats. */
  readonly req: number;
  readonly hops: number;
  readonly id: string;
}

/** A publish router whose ports record what it sends. */
class RouterHarness {
  owner: NodeId | undefined = B;
  /** The node through which the owner is reached; null if there is a link to it. */
  nextHop: NodeId | null = null;
  readonly forwarded: Sent[] = [];
  /** `isDelegated`: the node `to` gives the publisher this result once it holds the entry. */
  readonly answered: { to: NodeId; req: number; result: AppendResult; isDelegated: boolean }[] = [];
  /** This node holds the entries of the log AAAAAAAA up to here. */
  heldUpTo = 0;
  isOutOfTouch = false;
  readonly linked = new Set<NodeId>();
  readonly appended: EntryRequest[] = [];
  readonly toAllReaders: string[] = [];
  readonly toReadersHere: string[] = [];
  readonly slices = new Slices(() => undefined);
  readonly timers = new Timers(this.slices);
  readonly router = new PublishRouter({
    slices: this.slices,
    timers: this.timers,
    self: ME,
    ports: {},
    clock: { at: (now) => now },
    earlyInterests: { onPublish: () => {} },
    network: {
      linked: this.linked,
      nextHopTo: (owner) => this.nextHop ?? owner,
      forward: (to, { req, hops, entry }) => void this.forwarded.push({ to, req, hops, id: readForwarded(entry)!.id }),
      answer: (to, req, result, isDelegated) => {
        const m = new AnswersReader(encodeAnswer(req, result, isDelegated));
        m.next();
        this.answered.push({ to, req: m.req, result: m.resultFor('x'), isDelegated: m.isDelegated });
      },
    },
    placement: { slotOf: () => 0, ownerOf: () => this.owner },
    channels: {
      isStored: (_slot, logId, s) => logId === 'AAAAAAAA' && s <= this.heldUpTo,
      owns: () => this.owner === ME,
      append: (request) => void this.appended.push(request),
    },
    health: {
      lease: { isLost: () => this.isOutOfTouch, followsStall: () => false },
      mayBeOutdatedFrom: () => this.isOutOfTouch,
    },
    patterns: { scans: { onEntries: () => undefined } },
    feeds: {
      onEphemeral: ({ explicitId }, isHereOnly) => {
        (isHereOnly ? this.toReadersHere : this.toAllReaders).push(explicitId);
      },
    },
  });

  tick(now: number): void {
    this.slices.setTime(now);
    this.timers.run();
  }

  publish(id = 'x', now = 0, kind?: MessageKind, toNode?: NodeId, channel = 'room'): { results: AppendResult[] } {
    const results: AppendResult[] = [];
    const request = {
      channel,
      user: '',
      explicitId: id,
      publisher: '',
      seq: 0,
      data: '1',
      kind,
      toNode,
      firstTriedAt: now,
    };
    this.router.publish({ ...request, done: (r) => void results.push(r) }, now);
    return { results };
  }

  /** Gives the router a node's answer to the first publish that it forwarded. */
  answer(from: NodeId, result: AppendResult, isDelegated = false): void {
    this.router.onAnswers(from, encodeAnswer(this.forwarded[0]!.req, result, isDelegated));
  }
}

/** What a node sends that got the publish after this many `hops`. */
function forwardOf(publish: NewMessage & { hops: number; toNode?: NodeId }, req: number): Uint8Array {
  const { hops, toNode = null } = publish;
  return encodeForwards({ req, hops: hops + 1, toNode, entry: newEntry(publish) });
}

function encodeAnswer(req: number, result: AppendResult, isDelegated: boolean): Uint8Array {
  const writer = new AnswersWriter(1_024);
  writer.add(req, result, isDelegated);
  return writer.slice(0, writer.length);
}

const OK: AppendResult = { ok: true, id: 'x', position: '1~', copies: 2 };
const MOVED: AppendResult = { ok: false, code: 'moved', message: 'moving' };

test('the owner appends at once', (t) => {
  const harness = new RouterHarness();
  harness.owner = ME;
  harness.publish();
  t.is(harness.appended.length, 1);
  t.is(harness.forwarded.length, 0);
});

test('a node that is not the owner forwards the publish to the owner, and the answer to the publisher', (t) => {
  const harness = new RouterHarness();
  const publish = harness.publish();
  t.is(harness.forwarded[0]!.to, B);
  harness.answer(B, OK);
  t.deepEqual(publish.results, [OK]);
});

test('a node that wakes from a pause neither stores nor passes on what was forwarded to it meanwhile', (t) => {
  const harness = new RouterHarness();
  harness.isOutOfTouch = true;
  const publish = { channel: 'room', user: '', explicitId: 'x', publisher: '', seq: 0, data: '1', hops: 0 };
  for (const owner of [ME, B]) {
    harness.owner = owner;
    harness.router.onForwards(C, forwardOf(publish, 1), 0);
  }
  t.deepEqual([harness.appended, harness.forwarded], [[], []]);
  t.deepEqual(
    harness.answered.map(({ result }) => result.ok || result.code),
    ['moved', 'moved'],
  );
});

test('an answer from a node that was not asked is ignored', (t) => {
  const harness = new RouterHarness();
  const publish = harness.publish();
  harness.answer(C, OK);
  t.deepEqual(publish.results, []);
});

test('a publish that is refused with `moved` goes to the new owner with the same id', (t) => {
  const harness = new RouterHarness();
  const publish = harness.publish('same');
  harness.answer(B, MOVED);
  harness.owner = C;
  harness.router.onTable(10);
  harness.tick(10);
  t.is(harness.forwarded[1]!.to, C);
  t.is(harness.forwarded[1]!.id, 'same');
  t.deepEqual(publish.results, []);
});

test('publishes to one channel reach its new owner in the order in which they arrived', (t) => {
  const harness = new RouterHarness();
  harness.publish('before', 0);
  harness.answer(B, OK);
  harness.publish('first', 0);
  harness.publish('second', 1);
  harness.owner = C;
  harness.router.onTable(2);
  harness.publish('third', 2);
  const [, ...sentToOldOwner] = harness.forwarded;
  for (const { req } of sentToOldOwner) harness.router.onAnswers(B, encodeAnswer(req, MOVED, false));
  const sent = () => harness.forwarded.filter(({ to }) => to === C).map(({ id }) => id);
  harness.router.onTable(3);
  harness.tick(3);
  t.deepEqual(sent(), ['first'], 'the others wait for its answer');
  harness.router.onAnswers(C, encodeAnswer(harness.forwarded.at(-1)!.req, OK, false));
  harness.tick(3);
  t.deepEqual(sent(), ['first', 'second', 'third']);
});

test('after a broken link, unanswered publishes are sent again', (t) => {
  const harness = new RouterHarness();
  harness.publish();
  harness.router.onPeerReset(B);
  harness.owner = C;
  harness.router.onTable(5);
  harness.tick(5);
  t.is(harness.forwarded[1]!.to, C);
});

test('without an owner a publish waits, and finally gets the error `timeout`', (t) => {
  const harness = new RouterHarness();
  harness.owner = undefined;
  const publish = harness.publish();
  for (let now = 0; now <= deadlineMs + 1_000; now += 50) harness.tick(now);
  t.is(publish.results.length, 1);
  t.like(publish.results[0], { ok: false, code: 'timeout' });
});

test('a publish is forwarded a second time only if the first node has no link to the owner', (t) => {
  const harness = new RouterHarness();
  harness.owner = C;
  harness.publish();
  t.is(harness.forwarded[0]!.hops, ROUTING_LIMITS.hopsMax, 'the owner must not forward it');
  const publish = { hops: 0, channel: 'room', user: '', explicitId: 'x', publisher: '', seq: 0, data: '1' };
  // B has no link to C
  harness.router.onForwards(B, forwardOf(publish, 9), 0);
  t.is(harness.forwarded[1]!.hops, ROUTING_LIMITS.hopsMax);
  // B takes this node for the owner, and an owner must not forward
  harness.router.onForwards(B, forwardOf({ ...publish, hops: 1 }, 10), 0);
  const result = { ok: false, code: 'moved', message: 'the slot is moving to another node' } as const;
  t.deepEqual(harness.answered, [{ to: B, req: 10, result, isDelegated: false }]);
});

test('a new owner gets one publish first, and the next ones after its answer', (t) => {
  const harness = new RouterHarness();
  for (const id of ['first', 'second', 'third']) harness.publish(id);
  const sent = () => harness.forwarded.map(({ id }) => id);
  t.deepEqual(sent(), ['first']);
  harness.answer(B, OK);
  harness.tick(0);
  t.deepEqual(sent(), ['first', 'second', 'third']);
  harness.publish('fourth');
  t.is(sent().length, 4, 'after this answer, nothing has to wait');

  // after a broken link, the owner must confirm again that it owns the slot
  harness.router.onPeerReset(B);
  for (const now of [0, retryMs]) harness.tick(now);
  t.deepEqual(sent().slice(4), ['second']);
});

test('a restarted node gets no answers to publishes of its previous process, because it numbers its own from 1 again', (t) => {
  const harness = new RouterHarness();
  harness.owner = ME;
  const publish = { hops: 1, channel: 'room', user: '', explicitId: 'x', publisher: '', seq: 0, data: '1' };
  harness.router.onForwards(B, forwardOf(publish, 7), 0);
  harness.router.onPeerReset(B);
  harness.router.onForwards(B, forwardOf({ ...publish, explicitId: 'y' }, 7), 0);
  harness.appended[0]!.done(OK);
  t.deepEqual(harness.answered, []);
  harness.appended[1]!.done({ ...OK, id: 'y' });
  t.is(harness.answered.length, 1);
});

/** Stored as entry 5 of the log AAAAAAAA. */
const STORED: AppendResult = { ok: true, id: 'x', position: '1~AAAAAAAA.5', copies: 2 };

test('a node passes a delegated answer on to the publisher only if it holds the entry', (t) => {
  const harness = new RouterHarness();
  const publish = harness.publish();
  harness.heldUpTo = 4;
  harness.answer(B, STORED, true);
  t.deepEqual(publish.results, []);
  harness.answer(B, STORED);
  t.deepEqual(publish.results, [STORED]);
  const holder = new RouterHarness();
  const answered = holder.publish();
  holder.heldUpTo = 5;
  holder.answer(B, STORED, true);
  t.deepEqual(answered.results, [STORED]);
});

test('after a delegated answer, the owner repeats a success only if the other node has refused the entry', (t) => {
  const harness = new RouterHarness();
  harness.owner = ME;
  const publish = { hops: 0, channel: 'room', user: '', explicitId: 'x', publisher: '', seq: 0, data: '1' };
  harness.router.onForwards(B, forwardOf(publish, 7), 0);
  const [request] = harness.appended;
  t.is(request!.ackDelegate!.node, B);
  request!.ackDelegate!.delegate(STORED);
  request!.done(STORED);
  t.deepEqual(harness.answered, [{ to: B, req: 7, result: STORED, isDelegated: true }]);
  request!.ackDelegate!.revoke();
  t.deepEqual(harness.answered[1], { to: B, req: 7, result: STORED, isDelegated: false });
});

test('a failure is reported to the publisher even if the answer was delegated', (t) => {
  const harness = new RouterHarness();
  harness.owner = ME;
  const publish = { hops: 0, channel: 'room', user: '', explicitId: 'x', publisher: '', seq: 0, data: '1' };
  harness.router.onForwards(B, forwardOf(publish, 7), 0);
  harness.appended[0]!.ackDelegate!.delegate(STORED);
  harness.appended[0]!.done(MOVED);
  t.deepEqual(harness.answered[1], { to: B, req: 7, result: MOVED, isDelegated: false });
});

test('a publish that is sent again keeps its deadline, even if a newer one was sent in between', (t) => {
  const harness = new RouterHarness();
  const { router } = harness;
  const first = harness.publish('first');
  router.onPeerReset(B);
  harness.owner = C;
  const second = harness.publish('second', 3_000, undefined, undefined, 'another');
  harness.tick(3_000);
  harness.tick(3_000 + retryMs);
  t.is(harness.forwarded.length, 3);
  t.is(harness.timers.nextAt, deadlineMs);
  harness.tick(deadlineMs - 1);
  t.is(first.results.length, 0);
  harness.tick(deadlineMs);
  t.like(first.results, [{ code: 'timeout' }]);
  t.is(second.results.length, 0);
  t.is(harness.timers.nextAt, 3_000 + deadlineMs);
  harness.tick(3_000 + deadlineMs);
  t.like(second.results, [{ code: 'timeout' }]);
  harness.tick(4_000 + deadlineMs);
  t.is(harness.timers.nextAt, Number.POSITIVE_INFINITY);
});

test('an ephemeral message is answered at once, sent to the owner once and never retried', (t) => {
  const harness = new RouterHarness();
  const { results } = harness.publish('typing', 0, 'ephemeral');
  t.deepEqual(results, [{ ok: true, id: 'typing', position: '', copies: 0 }]);
  t.like(harness.forwarded[0], { to: B, id: 'typing' });
  harness.router.onPeerReset(B);
  harness.tick(100);
  t.is(harness.forwarded.length, 1);
  t.is(harness.router.inFlight, 0);
  harness.owner = ME;
  harness.publish('here', 200, 'ephemeral');
  t.deepEqual(harness.toAllReaders, ['here']);
  t.is(harness.appended.length, 0);
});

test('an ephemeral message for the readers on one node goes directly there, whichever node owns the channel', (t) => {
  const harness = new RouterHarness();
  harness.publish('there', 0, 'ephemeral', C);
  t.like(harness.forwarded[0], { to: C, id: 'there' });
  harness.publish('here', 0, 'ephemeral', ME);
  const message = {
    channel: 'room',
    user: '',
    explicitId: 'from c',
    toNode: ME,
    publisher: '',
    seq: 0,
    data: '1',
  } as const;
  harness.router.onForwards(C, forwardOf({ ...message, hops: 0, kind: 'ephemeral' }, 1), 0);
  t.deepEqual(harness.toReadersHere, ['here', 'from c']);
  t.deepEqual(harness.toAllReaders, []);
});

test('an ephemeral message is forwarded at most twice', (t) => {
  const harness = new RouterHarness();
  const message = { channel: 'room', user: '', explicitId: 'typing', publisher: '', seq: 0, data: '1' } as const;
  harness.router.onForwards(C, forwardOf({ ...message, hops: 0, kind: 'ephemeral' }, 1), 0);
  harness.router.onForwards(C, forwardOf({ ...message, hops: 1, kind: 'ephemeral' }, 2), 0);
  t.deepEqual(
    harness.forwarded.map(({ to, hops }) => ({ to, hops })),
    [{ to: B, hops: 2 }],
  );
  t.is(harness.answered.length, 0);
});

test('an owner that lost the slot and got it back must answer one publish before it gets more', (t) => {
  const harness = new RouterHarness();
  harness.publish('first');
  harness.answer(B, OK);
  for (const owner of [ME, B]) {
    harness.owner = owner;
    harness.router.onTable(1);
  }
  for (const id of ['second', 'third']) harness.publish(id, 1);
  t.deepEqual(
    harness.forwarded.map(({ id }) => id),
    ['first', 'second'],
  );
});

test('a publish over a new link to the owner does not overtake one that another node is still forwarding', (t) => {
  const harness = new RouterHarness();
  harness.publish('first');
  harness.answer(B, OK);
  harness.nextHop = C;
  harness.publish('second');
  harness.nextHop = null;
  harness.router.onPeerReset(B);
  harness.publish('third');
  const sent = () => harness.forwarded.map(({ to, id }) => `${id} to ${to}`);
  t.deepEqual(sent(), ['first to b', 'second to c']);
  harness.router.onAnswers(C, encodeAnswer(harness.forwarded[1]!.req, OK, false));
  harness.tick(0);
  t.deepEqual(sent(), ['first to b', 'second to c', 'third to b']);
});

const FIRST_ATTEMPT_ENDS: Record<string, (harness: RouterHarness) => void> = {
  'a broken link': (harness) => harness.router.onPeerReset(B),
  'the answer moved': (harness) => harness.answer(B, MOVED),
};

for (const [cause, endAttempt] of Object.entries(FIRST_ATTEMPT_ENDS))
  for (const owner of [C, ME])
    test(`after ${cause}, a retry that overloads its owner (${owner}) ends as uncertain and frees its channel`, (t) => {
      const overloaded = { ok: false, code: 'overloaded', message: 'the group is full' } as const;
      const harness = new RouterHarness();
      const refuse = (id: string): void => {
        if (owner === ME) return harness.appended.find(({ entry }) => entry.id === id)!.done(overloaded);
        const { req } = harness.forwarded.findLast((sent) => sent.id === id)!;
        harness.router.onAnswers(owner, encodeAnswer(req, overloaded, false));
      };
      const retried = harness.publish('retried');
      const later = harness.publish('later');
      harness.owner = owner;
      endAttempt(harness);
      harness.tick(retryMs);

      refuse('retried');
      t.like(retried.results, [{ code: 'timeout' }]);
      t.regex(JSON.stringify(retried.results), /may be stored.*the group is full/);

      harness.tick(retryMs);
      refuse('later');
      t.deepEqual(later.results, [overloaded]);
      t.is(harness.router.inFlight, 0);
    });

test('a refused publish stays ahead of one that arrived in the same moment', (t) => {
  const harness = new RouterHarness();
  for (const id of ['first', 'second']) harness.publish(id);
  harness.answer(B, MOVED);
  for (const now of [0, retryMs]) harness.tick(now);
  t.deepEqual(
    harness.forwarded.map(({ id }) => id),
    ['first', 'first'],
  );
});

test('after its owner has refused a publish, new ones do not overtake those that it is about to refuse', (t) => {
  const harness = new RouterHarness();
  const answerTo = (i: number, result: AppendResult) =>
    harness.router.onAnswers(B, encodeAnswer(harness.forwarded[i]!.req, result, false));
  harness.publish('a');
  answerTo(0, OK);
  for (const id of ['b', 'c']) harness.publish(id, 1);
  answerTo(1, MOVED);
  for (const now of [1, 1 + retryMs]) harness.tick(now);
  harness.publish('d', 2 + retryMs);
  answerTo(2, MOVED);
  answerTo(3, OK);
  harness.tick(3 + retryMs);
  t.is(harness.forwarded.map(({ id }) => id).join(' '), 'a b c b c d');
});

test('unanswered publishes are limited by their bytes, and a heavy user leaves room for others', (t) => {
  const { router } = new RouterHarness();
  const message = {
    channel: 'room',
    explicitId: 'x',
    publisher: '',
    seq: 0,
    data: new Uint8Array(65_000),
    firstTriedAt: 0,
  };
  const acceptedOf = (user: string): number => {
    const codes: string[] = [];
    const done = (result: AppendResult) => void codes.push(result.ok ? 'ok' : result.code);
    for (let i = 0; i < 1_000; i++) router.publish({ ...message, user, done }, 0);
    t.deepEqual(new Set(codes), new Set(['overloaded']));
    return 1_000 - codes.length;
  };
  const accepted = ['heavy', 'other', ''].map(acceptedOf);
  t.true(accepted.every((count) => count > 0));
  t.false(router.hasRoom(0));
  router.expireAll();
  t.true(router.hasRoom(0));
  t.is(acceptedOf('heavy'), accepted[0]!);
});

test('`copies` becomes `timeout` if an earlier attempt may have reached its owner', (t) => {
  const codes = ['broke', 'opened', 'never opened'].map((link) => {
    const harness = new RouterHarness();
    if (link === 'broke') harness.linked.add(B);
    const { results } = harness.publish();
    harness.router.onPeerReset(B, link === 'opened');
    harness.owner = ME;
    harness.tick(retryMs);
    harness.appended[0]!.done({ ok: false, code: 'copies', message: '' });
    return results[0]!.ok || results[0]!.code;
  });
  t.deepEqual(codes, ['timeout', 'timeout', 'copies']);
});

for (const code of ['copies', 'order'] as const)
  test(`\`${code}\` becomes \`timeout\` if a relay may have passed an earlier attempt to its owner`, (t) => {
    const codes = [true, false].map((wasLinked) => {
      const relay = new RouterHarness();
      if (wasLinked) relay.linked.add(B);
      const publish = { hops: 0, channel: 'room', user: '', explicitId: 'x', publisher: '', seq: 0, data: '1' };
      relay.router.onForwards(C, forwardOf(publish, 1), 0);
      relay.router.onPeerReset(B);

      const origin = new RouterHarness();
      origin.nextHop = C;
      const { results } = origin.publish();
      origin.answer(C, relay.answered[0]!.result);
      origin.owner = ME;
      origin.tick(retryMs);
      origin.appended[0]!.done({ ok: false, code, message: '' });
      return results[0]!.ok || results[0]!.code;
    });
    t.deepEqual(codes, ['timeout', code]);
  });
