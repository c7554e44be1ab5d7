/** An app that writes short channels to their end, and readers that arrive at any node at any moment: see checkers/arrivals.ts. */

import type { Session } from '../../../lib/core/clients/session/session.js';
import type { SessionSink } from '../../../lib/core/clients/session/types.js';
import type { Core } from '../../../lib/core/core.js';
import { ALL_GRANTS } from '../../../lib/core/delivery/grants.js';
import type { AppendResult, Entry } from '../../../lib/wire/entry/entry.js';
import { fieldsOfKind } from '../../../lib/wire/message-kind.js';
import { ARRIVAL_STARTS, Arrival, CHANNEL_SCRIPTS, type ChannelScript } from '../checkers/arrivals.js';
import type { World } from '../world.js';
import type { SimProcess } from '../world-hosts.js';
import { SeededRandom } from '../world-random.js';
import { isListed } from './inspection.js';
import { DeliveryNodeProgram } from './node-program.js';
import { CLIENTS_START_MS } from './scenario.js';
import type { DeliveryScenario, DeliveryViolation } from './types.js';

/** The other checkers know nothing of these channels. */
export const VISITED_PREFIX = 'story:';
const ARRIVAL_INTERVAL_MS = 10;
const NEW_CHANNEL_INTERVAL_MS = 250;
/** A reader that has all it should get stays this long, to see whether more comes. */
const STAY_MS = 1_000;
const RETRY_MS = 500;
/** A publisher may have its answer this long before readers have the message, so a reader from now may still get it. */
const DELIVERY_MS = 10;

interface FinishedChannel {
  readonly name: string;
  readonly script: ChannelScript;
  readonly position: string;
}

interface Visit {
  readonly arrival: Arrival;
  readonly where: string;
  readonly process: SimProcess;
  session?: Session;
  isCutShort: boolean;
}

export class Visitors {
  readonly #world: World;
  readonly #nodes: number;
  readonly #random: SeededRandom;
  readonly #finished: FinishedChannel[] = [];
  readonly #visits: Visit[] = [];
  #begun = 0;

  constructor(world: World, { seed, nodes, faultsEndAt }: DeliveryScenario, writesUntil: number) {
    this.#world = world;
    this.#nodes = nodes;
    this.#random = new SeededRandom(seed, 7);
    const begin = (): void => {
      const script = CHANNEL_SCRIPTS[this.#begun % CHANNEL_SCRIPTS.length]!;
      this.#write(VISITED_PREFIX + this.#begun++, script, 0);
    };
    for (let i = 0; i < 4 * CHANNEL_SCRIPTS.length; i++) world.at(CLIENTS_START_MS, begin);
    for (let at = CLIENTS_START_MS; at < writesUntil; at += NEW_CHANNEL_INTERVAL_MS) world.at(at, begin);
    for (let at = CLIENTS_START_MS; at < faultsEndAt + STAY_MS; at += ARRIVAL_INTERVAL_MS)
      world.at(at, () => this.#arrive());
  }

  /** Call it at the end of the run. Returns how many readers got an answer. */
  judge(violations: DeliveryViolation[]): number {
    const unfinished = this.#begun - this.#finished.length;
    if (unfinished > 0)
      violations.push({ rule: 'unanswered', what: `the app could not finish ${unfinished} channels` });
    for (const { arrival, where, process, isCutShort } of this.#visits) {
      const wrong = arrival.judge(isCutShort || !process.alive);
      if (wrong !== null)
        violations.push({ rule: arrival.isComplete ? 'wrongly-begun' : 'unserved', what: `${where} ${wrong}` });
    }
    return this.#visits.filter(({ arrival }) => arrival.isComplete).length;
  }

  #write(name: string, script: ChannelScript, index: number): void {
    const world = this.#world;
    const step = script.steps[index]!;
    const content =
      step.do === 'publish'
        ? { explicitId: step.id, data: JSON.stringify(step.data) }
        : step.do === 'end'
          ? { explicitId: step.id, data: 'null', kind: 'end' as const }
          : { explicitId: `deletion ${index}`, data: JSON.stringify(step.target), kind: 'deletion' as const };
    const firstTriedAt = world.now;
    let isStored = false;
    const done = (result: AppendResult): void => {
      if (!result.ok || isStored) return;
      isStored = true;
      // a new turn, because the core must not be called from its own callback
      if (index + 1 < script.steps.length) world.at(world.now + 5, () => this.#write(name, script, index + 1));
      else world.at(world.now + DELIVERY_MS, () => this.#finished.push({ name, script, position: result.position }));
    };
    const attempt = (): void => {
      if (isStored) return;
      this.#call(this.#anyNode(), (core, now) => {
        const message = { channel: name, user: '', publisher: '', seq: 0, ...content };
        core.publish({ ...message, firstTriedAt: now - (world.now - firstTriedAt), done }, now);
      });
      world.at(world.now + RETRY_MS, attempt);
    };
    attempt();
  }

  #arrive(): void {
    const process = this.#anyNode();
    if (process === undefined || this.#finished.length === 0) return;
    // half of the readers come to the newest channel, whose last message may not have reached all copies
    const { name, script, position } = this.#random.chance(0.5)
      ? this.#finished.at(-1)!
      : this.#random.pick(this.#finished);
    const arrival = new Arrival(script, this.#random.pick(ARRIVAL_STARTS));
    const where = `a reader of ${name} at node ${process.host}, ${this.#world.now.toFixed(0)} ms,`;
    const visit: Visit = { arrival, where, process, isCutShort: false };
    this.#call(process, (core, now) => {
      this.#visits.push(visit);
      if (arrival.start === 'history') return askHistory(core, name, visit, now);
      const request = { user: '', grants: ALL_GRANTS, firstConnectedAt: 0, relay: true, movable: false };
      const after = arrival.start === 'last answer' ? position : arrival.start;
      visit.session = core.openSession(this.#sinkOf(visit), request, now);
      visit.session.onMessage({ type: 'subscribe', channel: name, after }, now);
    });
  }

  #sinkOf(visit: Visit): SessionSink {
    const { arrival, process } = visit;
    const leaveIfComplete = (): void => {
      if (!arrival.isComplete) return;
      this.#world.at(this.#world.now + STAY_MS, () => this.#call(process, (_, now) => visit.session!.onClosed(now)));
    };
    return {
      entry: (entry) => {
        show(arrival, entry);
        leaveIfComplete();
      },
      send: (message) => {
        if (message.type === 'gap') arrival.onGap();
        if (message.type === 'error' && message.channel !== undefined) visit.isCutShort = true;
        if (message.type !== 'subscribed') return;
        arrival.onStart(message.ended === true);
        leaveIfComplete();
      },
      close: () => {
        visit.isCutShort = true;
      },
    };
  }

  #anyNode(): SimProcess | undefined {
    return this.#world.hosts[this.#random.below(this.#nodes)]!.process;
  }

  #call(process: SimProcess | undefined, run: (core: Core, now: number) => void): void {
    const program = process?.program;
    if (!(program instanceof DeliveryNodeProgram)) return;
    this.#world.deliver(process!, () => program.withCore(run, this.#world.now + process!.clockOffset));
  }
}

function askHistory(core: Core, channel: string, visit: Visit, now: number): void {
  const answer: Parameters<Core['history']>[3] = (result) => {
    visit.isCutShort = !result.ok;
    if (!result.ok) return;
    visit.arrival.onStart(false);
    if (result.value.gap) visit.arrival.onGap();
    for (const entry of result.value.entries.filter(isListed)) show(visit.arrival, entry);
  };
  core.history(channel, '', 100, answer, now);
}

function show(arrival: Arrival, { kind, data }: Entry): void {
  arrival.onMessage({ ...fieldsOfKind(kind), data: JSON.parse(data as string) });
}
