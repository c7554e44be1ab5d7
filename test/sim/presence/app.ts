/** An app behind `--events-url`: it takes events from all nodes, is down at times, and builds its picture of who is online. */

import type { EventQueue } from '../../../lib/core/features/presence/event-queue.js';
import type { BatchOutcome, EventBatch } from '../../../lib/core/features/presence/types.js';
import type { DeliveryNodeProgram } from '../delivery/node-program.js';
import type { World } from '../world.js';
import type { SeededRandom } from '../world-random.js';
import { callNode } from './call-node.js';
import { OnlinePicture } from './online-picture.js';
import type { AppOutage } from './scenario.js';

const RETRY_MS = 500;
const LATENCY_MAX_MS = 40;

export class SimulatedApp {
  readonly picture = new OnlinePicture();
  /** Of an app that does not know snapshots. */
  readonly pictureFromEvents = new OnlinePicture();
  readonly #world: World;
  readonly #outages: readonly AppOutage[];
  readonly #random: SeededRandom;

  constructor(world: World, outages: readonly AppOutage[], random: SeededRandom) {
    this.#world = world;
    this.#outages = outages;
    this.#random = random;
  }

  /** Does for a node what `Webhooks` does. `now`: the time on the node's clock. */
  connect(host: number, program: DeliveryNodeProgram, now: number): void {
    const world = this.#world;
    let isSending = false;
    const inNode = (afterMs: number, act: (now: number) => void): void => callNode(world, host, program, afterMs, act);
    const send = (): void => {
      const batch = feed.next();
      isSending = batch !== null;
      if (batch === null) return;
      // the request arrives even if the node dies meanwhile
      world.at(world.now + this.#random.between(1, LATENCY_MAX_MS), () => {
        const outcome = this.#receive(batch);
        inNode(this.#random.between(1, LATENCY_MAX_MS), (now) => {
          feed.settle(outcome, now);
          inNode(outcome === 'failed' ? RETRY_MS : 0, send);
        });
      });
    };
    const feed: EventQueue = program.core.openEventFeed(() => {
      if (!isSending) inNode(0, send);
      isSending = true;
    }, now);
  }

  #receive({ events, snapshots }: EventBatch): BatchOutcome {
    const { now } = this.#world;
    const outage = this.#outages.find(({ at, forMs }) => now >= at && now < at + forMs);
    if (outage !== undefined && !outage.handlesRequests) return outage.outcome;
    for (const { event, slot } of events) {
      this.picture.onEvent(event, slot);
      this.pictureFromEvents.onEvent(event, slot);
    }
    for (const snapshot of snapshots) this.picture.onSnapshot(snapshot);
    return outage?.outcome ?? 'accepted';
  }
}
