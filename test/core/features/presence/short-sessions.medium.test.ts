/** Users who read by long-poll, and so are present only through a series of short sessions, while nodes join and drain. */

import test, { type ExecutionContext } from 'ava';
import { TIMEOUTS } from '../../../../lib/base/timeouts.js';
import type { Session } from '../../../../lib/core/clients/session/session.js';
import { PRESENCE_TIMES } from '../../../../lib/core/features/presence/times.js';
import type { PresenceEvent } from '../../../../lib/core/features/presence/types.js';
import { SeededRandom } from '../../../sim/world-random.js';
import { TestCluster, type TestNode } from '../../cluster.js';

const SEEDS = [1, 2, 3];
const STEP_MS = 25;
/** A poll that finds messages ends in the turn in which it began, before any other node can answer. */
const POLL_MS = [0, 0, 150];
const GAP_MS = { min: 900, max: 1_300 };
/** After this time the app has all events that a change of the table causes. */
const QUIET_MS = PRESENCE_TIMES.repairMs + 1_500;

interface Poller {
  /** '' for an anonymous reader. */
  readonly user: string;
  readonly room: string;
  readonly pollMs: number;
  session: Session | null;
  /** When the poll ends, or the next one begins. */
  dueAt: number;
}

class PolledCluster {
  readonly cluster: TestCluster;
  readonly events: PresenceEvent[] = [];
  readonly pollers: Poller[];
  readonly #random: SeededRandom;
  #isPolling = true;

  constructor(seed: number) {
    this.cluster = new TestCluster(seed);
    this.#random = new SeededRandom(seed);
    this.cluster.jitterMs = 3;
    this.cluster.startAll(3, { slots: 16 });
    for (const node of this.cluster.nodes) this.#observe(node);
    this.cluster.run(QUIET_MS);
    // some users share a room, and the last two readers are anonymous and alone in theirs
    this.pollers = Array.from({ length: 20 }, (_, i) => ({
      user: i < 18 ? `user${seed}-${i}` : '',
      room: `room${seed}-${i < 18 ? i % 14 : i}`,
      pollMs: POLL_MS[i % POLL_MS.length]!,
      session: null,
      dueAt: this.cluster.now + this.#random.next() * GAP_MS.max,
    }));
    this.run(3 * GAP_MS.max);
  }

  join(): void {
    const node = this.cluster.start({ slots: 16, seeds: [this.#serving.at(-1)!.index] });
    this.#observe(node);
    this.#runUntil(() => node.core.state === 'serving');
  }

  drain(): void {
    const node = this.#serving[0]!;
    node.core.drain(this.cluster.now);
    this.#runUntil(() => node.core.state === 'left');
    this.cluster.kill(node);
  }

  run(ms: number): void {
    const end = this.cluster.now + ms;
    this.#runUntil(() => this.cluster.now >= end);
  }

  stopPolling(): void {
    this.#isPolling = false;
    this.run(2 * TIMEOUTS.goneMs);
  }

  /** Returns the events since the last call. */
  takeEvents(): string[] {
    const texts = this.events.splice(0).map((e) => [e.type, 'channel' in e && e.channel, 'user' in e && e.user]);
    return texts.map((words) => words.filter(Boolean).join(' ')).sort();
  }

  /** One event of each type for each user, each user in a room, and each room. */
  eventsOfAll(ofUser: string, ofMember: string, ofRoom: string): string[] {
    const named = this.pollers.filter(({ user }) => user !== '');
    return [
      ...named.flatMap(({ user, room }) => [`${ofUser} ${user}`, `${ofMember} ${room} ${user}`]),
      ...new Set(this.pollers.map(({ room }) => `${ofRoom} ${room}`)),
    ].sort();
  }

  get #serving(): TestNode[] {
    return this.cluster.nodes.filter(({ core }) => core.state === 'serving');
  }

  #observe(node: TestNode): void {
    node.core.observePresence((event) => void this.events.push(event), this.cluster.now);
  }

  #runUntil(isDone: () => boolean): void {
    const deadline = this.cluster.now + 30_000;
    while (!isDone()) {
      if (this.cluster.now > deadline) throw new Error('not reached within 30 s');
      for (const poller of this.pollers) this.#step(poller);
      this.cluster.run(STEP_MS);
    }
  }

  #step(poller: Poller): void {
    const { now } = this.cluster;
    if (poller.session === null && this.#isPolling && now >= poller.dueAt) {
      poller.session = this.cluster.connect(this.#homeOf(poller), poller.user, { relay: true }).session;
      poller.session.onMessage({ type: 'subscribe', channel: poller.room }, now);
      poller.dueAt = now + poller.pollMs;
    }
    if (poller.session === null || (now < poller.dueAt && poller.session.state !== 'closed')) return;
    poller.session.onClosed(now);
    poller.session = null;
    poller.dueAt = now + GAP_MS.min + this.#random.next() * (GAP_MS.max - GAP_MS.min);
  }

  /** The node to which any node redirects the poll. */
  #homeOf({ user, room }: Poller): TestNode {
    const serving = this.#serving;
    const { core } = serving[Math.floor(this.#random.next() * serving.length)]!;
    const { id } = core.homeOf(user === '' ? room : `@${user}`);
    return this.cluster.nodes.find((node) => node.core.id === id)!;
  }
}

/** Checks that all pollers come once before the changes and go once after them. Returns the events in between. */
function eventsDuring(t: ExecutionContext, seed: number, change: (polled: PolledCluster) => void): string[] {
  const polled = new PolledCluster(seed);
  t.deepEqual(polled.takeEvents(), polled.eventsOfAll('connect', 'join', 'occupied'));
  change(polled);
  polled.run(QUIET_MS);
  const events = polled.takeEvents();
  polled.stopPolling();
  t.deepEqual(polled.takeEvents(), polled.eventsOfAll('disconnect', 'leave', 'vacated'));
  return events;
}

for (const seed of SEEDS) {
  test(`users who poll cause no events when a node joins, and later one drains (seed ${seed})`, (t) => {
    const events = eventsDuring(t, seed, (polled) => {
      polled.join();
      polled.run(QUIET_MS);
      polled.drain();
    });
    t.deepEqual(events, []);
  });

  test(`users who poll never leave while nodes join and drain one right after another (seed ${seed})`, (t) => {
    const events = eventsDuring(t, seed, (polled) => {
      for (const change of ['join', 'join', 'drain', 'drain', 'join', 'drain', 'drain'] as const) polled[change]();
    });
    // docs/presence.md allows an event to come twice if nodes join or leave within seconds of each other
    const departures = events.filter((event) => /^(leave|vacated|disconnect) /.test(event));
    t.deepEqual(departures, []);
  });
}
