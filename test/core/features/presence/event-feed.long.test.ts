/** Which events an app receives after it was down, or has refused some. */
import test from 'ava';
import type { EventQueue } from '../../../../lib/core/features/presence/event-queue.js';
import { PRESENCE_TIMES } from '../../../../lib/core/features/presence/times.js';
import type { BatchOutcome, EventBatch } from '../../../../lib/core/features/presence/types.js';
import { OnlinePicture } from '../../../sim/presence/online-picture.js';
import { TestCluster, type TestNode } from '../../cluster.js';

/** A cluster, and an app that takes one batch after the other from each node, ten times per second. */
class Setup {
  readonly cluster = new TestCluster();
  readonly picture = new OnlinePicture();
  readonly accepted: string[] = [];
  /** By default the app does not know snapshots, and fails on them. */
  answer = ({ events }: EventBatch): BatchOutcome => (events.length > 0 ? 'accepted' : 'failed');
  readonly #feeds = new Map<TestNode, EventQueue>();

  constructor(nodes: number) {
    this.cluster.startAll(nodes);
    for (const node of this.cluster.nodes)
      this.#feeds.set(
        node,
        node.core.openEventFeed(() => undefined, this.cluster.now),
      );
    this.run(4_000);
  }

  enter(node: TestNode, user: string, channel = 'room'): () => void {
    const { session } = this.cluster.connect(node, user, { relay: true });
    session.onMessage({ type: 'subscribe', channel }, this.cluster.now);
    return () => session.onClosed(this.cluster.now);
  }

  run(ms: number): void {
    for (let passed = 0; passed < ms; passed += 100) {
      this.cluster.run(100);
      for (const [node, feed] of this.#feeds) if (node.alive) this.#take(feed);
    }
  }

  /** What is wrong in the picture if exactly these users read the room. */
  errors(...users: string[]): string[] {
    return this.picture.errors(OnlinePicture.factsOf(users.map((user) => ({ user, channels: ['room'] }))));
  }

  #take(feed: EventQueue): void {
    for (let batch = feed.next(); batch !== null; batch = feed.next()) {
      const outcome = this.answer(batch);
      feed.settle(outcome, this.cluster.now);
      if (outcome === 'failed') return;
      if (outcome === 'refused') continue;
      for (const { event, slot } of batch.events) this.picture.onEvent(event, slot);
      for (const { event } of batch.events) this.accepted.push(`${event.type} ${'user' in event ? event.user : ''}`);
      for (const snapshot of batch.snapshots) this.picture.onSnapshot(snapshot);
    }
  }
}

test('if the app is down and two of three holders die, the third repeats only the events that the app has missed', (t) => {
  const setup = new Setup(3);
  const { owner, copies } = setup.cluster.nodes[0]!.core.locate('room');
  const [first, second, last] = [owner, ...copies].map(({ id }) => setup.cluster.nodes.find((n) => n.core.id === id)!);
  setup.enter(last!, 'stays');
  const leave = setup.enter(last!, 'leaves');
  setup.run(1_000);
  const { answer } = setup;
  setup.answer = () => 'failed';
  leave();
  setup.enter(last!, 'comes');
  setup.run(3_000);
  for (const node of [first!, second!]) setup.cluster.kill(node);
  setup.answer = answer;
  setup.accepted.length = 0;
  // a node that is left alone sends its clients away once, and they come back
  for (let ms = 0; ms < 15_000; ms += 100) {
    setup.run(100);
    if ([...last!.core.sessions.admitted].length === 0) for (const user of ['stays', 'comes']) setup.enter(last!, user);
  }
  t.deepEqual(setup.accepted.toSorted(), ['connect comes', 'disconnect leaves', 'join comes', 'leave leaves']);
  t.deepEqual(setup.errors('stays', 'comes'), []);
});

test('no event is lost, however many wait', (t) => {
  const setup = new Setup(1);
  const [node] = setup.cluster.nodes as [TestNode];
  const { answer } = setup;
  setup.answer = () => 'failed';
  const clients = Array.from({ length: 3_500 }, (_, i) => ({ user: `u${i}`, channels: [`room:${i}`] }));
  for (const { user, channels } of clients) setup.enter(node, user, channels[0]);
  setup.run(3_000);
  setup.answer = answer;
  setup.run(200);
  t.is(setup.accepted.length, 10_500);
  t.deepEqual(setup.picture.errors(OnlinePicture.factsOf(clients)), []);
});

test('a user who comes and goes all the time does not delay the events of others', (t) => {
  const setup = new Setup(1);
  const [node] = setup.cluster.nodes as [TestNode];
  const { answer } = setup;
  setup.answer = () => 'failed';
  for (let i = 0; i < 300; i++) {
    const leave = setup.enter(node, 'mallory');
    setup.run(200);
    leave();
    setup.run(2_300);
  }
  setup.enter(node, 'alice');
  setup.answer = answer;
  setup.run(500);
  // once 100 events wait, a join and the leave after it are both dropped
  t.true(setup.accepted.length < 200);
  t.deepEqual(setup.errors('alice'), []);
});

test('an event that the app refuses for minutes is given up, and a snapshot takes its place', (t) => {
  const setup = new Setup(1);
  setup.answer = ({ events }) => (events.some(({ event }) => event.type === 'join') ? 'refused' : 'accepted');
  setup.run(5_000);
  setup.enter(setup.cluster.nodes[0]!, 'alice');
  setup.run(70_000);
  t.deepEqual(setup.errors('alice'), ['the app does not know that alice is in room']);
  setup.run(210_000);
  t.deepEqual(setup.errors('alice'), []);
});

test('a picture that is wrong for a reason that no node knows of becomes right with the regular snapshots', (t) => {
  const setup = new Setup(1);
  setup.answer = () => 'accepted';
  setup.run(5_000);
  setup.picture.onEvent({ type: 'connect', user: 'ghost' }, setup.cluster.nodes[0]!.core.locate('@ghost').slot);
  setup.run(PRESENCE_TIMES.snapshotMs);
  t.deepEqual(setup.errors(), []);
});
