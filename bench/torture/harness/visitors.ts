/**
 * An app that writes short channels, deletes from them, clears and ends them, and readers that arrive at any moment, over every
 * transport: see test/sim/checkers/arrivals.ts. Each side of a split network knows only what it holds, so whatever overlaps with
 * a split is not judged.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { connect, type Message } from '../../../lib/client/index.js';
import {
  ARRIVAL_STARTS,
  Arrival,
  CHANNEL_SCRIPTS,
  type ChannelScript,
  type WritingStep,
} from '../../../test/sim/checkers/arrivals.js';
import type { SeededRandom } from '../../../test/sim/world-random.js';
import type { TortureCluster } from './cluster.js';
import type { TortureOutcome } from './outcome.js';

const ARRIVAL_INTERVAL_MS = 50;
const NEW_CHANNEL_INTERVAL_MS = 1_000;
const VISITS_MAX = 200;
/** A reader that has all it should get stays this long, to see whether more comes. */
const STAY_MS = 1_000;
/** Longer than any fault, and than a client's backoff after it. */
const PATIENCE_MS = 60_000;
/** Longer than a node is stopped, or it would carry out a call after the app has repeated it elsewhere and gone on. */
const REQUEST_TIMEOUT_MS = 20_000;
/** After a split, the nodes need this long to agree and to exchange their messages. */
const HEALING_MS = 8_000;
/** A channel is visited once its last message has had this long to reach all copies, so that a restart of all nodes finds it. */
const COPYING_MS = 500;
const TRANSPORTS = ['websocket', 'sse', 'poll'] as const;

interface FinishedChannel {
  readonly name: string;
  readonly script: ChannelScript;
  readonly position: string;
}

export class TortureVisitors {
  readonly #cluster: TortureCluster;
  readonly #random: SeededRandom;
  readonly #finished: FinishedChannel[] = [];
  readonly #running = new Set<Promise<void>>();
  readonly #timers: NodeJS.Timeout[];
  readonly #failures: string[] = [];
  readonly #counts = { channels: 0, watched: 0, arrivals: 0, notJudged: 0 };
  /** When the last split was healed; infinity while the network is split. */
  #splitUntil = 0;

  constructor(cluster: TortureCluster, random: SeededRandom) {
    this.#cluster = cluster;
    this.#random = random;
    this.#timers = [
      setInterval(() => this.#start(() => this.#write()), NEW_CHANNEL_INTERVAL_MS),
      setInterval(() => this.#start(() => this.#arrive()), ARRIVAL_INTERVAL_MS),
    ];
  }

  onFault(fault: string, nodes: readonly string[]): void {
    // of more than five nodes with three copies, the majority that starts first may lack all holders of a channel
    const mayLackHolders = nodes.length > 5;
    if (fault === 'partition' || fault.startsWith('isolate') || (fault === 'kill' && mayLackHolders))
      this.#splitUntil = Number.POSITIVE_INFINITY;
    if (fault === 'heal') this.#splitUntil = performance.now() + HEALING_MS;
    if (fault === 'restarted' && mayLackHolders) this.#splitUntil = performance.now();
  }

  /** Waits for the visitors that are still there. */
  async finish(): Promise<TortureOutcome> {
    for (const timer of this.#timers) clearInterval(timer);
    await Promise.all(this.#running);
    const { watched, arrivals, notJudged } = this.#counts;
    const figures = [
      { name: 'channels written, deleted from, cleared or ended', value: this.#finished.length },
      { name: 'readers that stayed through that', value: watched },
      { name: 'readers that arrived afterwards', value: arrivals },
      { name: 'not judged, because a part of the cluster was on its own', value: notJudged },
      { name: 'wrongly begun, deleted or ended', value: this.#failures.length, goalMax: 0 },
    ];
    return { figures, failures: this.#failures };
  }

  #start(visit: () => Promise<void>): void {
    if (this.#running.size >= VISITS_MAX || performance.now() < this.#splitUntil) return;
    const running = visit()
      .catch((error: Error) => void this.#failures.push(`a visitor failed: ${error.message}`))
      .finally(() => this.#running.delete(running));
    this.#running.add(running);
  }

  /** Counts a visit that began at `since`. Returns false if it overlapped with a split. */
  #judge(since: number, count: 'watched' | 'arrivals' | null, wrong: string | null): boolean {
    const isJudged = since >= this.#splitUntil;
    if (count !== null) this.#counts[isJudged ? count : 'notJudged']++;
    if (isJudged && wrong !== null) this.#failures.push(`${wrong}, ${(since / 1_000).toFixed(1)} s into the run`);
    return isJudged;
  }

  /** Writes a channel while a reader shows it on a screen, which must end with what is left of the channel. */
  async #write(): Promise<void> {
    const since = performance.now();
    const script = CHANNEL_SCRIPTS[this.#counts.channels % CHANNEL_SCRIPTS.length]!;
    const name = `story:${this.#counts.channels++}`;
    const client = this.#connect();
    let screen: Message[] = [];
    let hasEnded = false;
    const subscription = client.subscribe(name);
    subscription.on('message', (message) => screen.push(message));
    subscription.on('deleted', ({ id }) => (screen = screen.filter((message) => id !== null && message.id !== id)));
    subscription.on('close', () => (hasEnded = true));
    let isSubscribed = false;
    subscription.on('subscribed', () => (isSubscribed = true));
    await until(() => isSubscribed);
    let position = '';
    for (const step of script.steps) position = await this.#call(name, step);
    const endAt = script.steps.findIndex((step) => step.do === 'end');
    // the reader leaves at the first end
    const isWatched = endAt < 0 || endAt === script.steps.length - 1;
    const shown = (): string => `${screen.map(({ data }) => data).join(' ')}${hasEnded ? ' end' : ''}`;
    const expected = `${script.left.join(' ')}${endAt < 0 ? '' : ' end'}`;
    if (isWatched) await until(() => shown() === expected);
    await pause(COPYING_MS);
    const wrong =
      isWatched && shown() !== expected ? `a reader of ${name} shows [${shown()}], not [${expected}]` : null;
    await client.close();
    if (this.#judge(since, isWatched ? 'watched' : null, wrong)) this.#finished.push({ name, script, position });
  }

  /** Repeats the call at any node until it is answered. Returns the position in the answer; '' for a deletion, which has none. */
  async #call(channel: string, step: WritingStep): Promise<string> {
    const since = performance.now();
    while (performance.now() - since < PATIENCE_MS) {
      const ageMs = Math.floor(performance.now() - since);
      const content =
        step.do === 'publish'
          ? { id: step.id, data: step.data }
          : step.do === 'end'
            ? { id: step.id, end: true }
            : null;
      const target = step.do === 'delete' && step.target !== null ? `/${step.target}` : '';
      const answer = await (content === null
        ? this.#request(`/v1/history/${channel}${target}`, { method: 'DELETE' })
        : this.#request('/v1/publish', { method: 'POST', body: JSON.stringify({ channel, ...content, ageMs }) }));
      if (answer !== null) return answer.position ?? '';
      await pause(100);
    }
    throw new Error(`no node has answered a call to ${channel}`);
  }

  /** The answer of any node; null if there is none, or an error. */
  async #request(path: string, init: RequestInit = {}): Promise<Answer | null> {
    const options = {
      ...init,
      headers: { 'content-type': 'application/json' },
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
    };
    try {
      const response = await fetch(this.#urls()[0] + path, options);
      const answer = (await response.json()) as Answer;
      return response.ok ? answer : null;
    } catch {
      return null;
    }
  }

  async #arrive(): Promise<void> {
    if (this.#finished.length === 0) return;
    const since = performance.now();
    const { name, script, position } = this.#random.pick(this.#finished);
    const start = this.#random.pick(ARRIVAL_STARTS.filter((start) => start !== 'last answer' || position !== ''));
    const arrival = new Arrival(script, start);
    if (start !== 'history') await this.#subscribe(name, start === 'last answer' ? position : start, arrival);
    else if (!(await this.#askHistory(name, arrival))) return;
    const wrong = arrival.judge(false);
    this.#judge(since, 'arrivals', wrong && `a reader of ${name} ${wrong}`);
  }

  async #subscribe(channel: string, after: string, arrival: Arrival): Promise<void> {
    const client = this.#connect();
    const subscription = client.subscribe(channel, { after });
    const onClose = (): void => arrival.onMessage({ end: true, data: null });
    subscription.on('subscribed', () => arrival.onStart(false));
    subscription.on('message', ({ data }) => arrival.onMessage({ data }));
    subscription.on('gap', () => arrival.onGap());
    subscription.on('close', onClose);
    await until(() => arrival.isComplete);
    await pause(STAY_MS);
    subscription.off('close', onClose);
    await client.close();
  }

  /** Returns false if the node gave no history, but an error. */
  async #askHistory(channel: string, arrival: Arrival): Promise<boolean> {
    const answer = await this.#request(`/v1/history/${channel}`);
    if (answer === null) return false;
    arrival.onStart(false);
    if (answer.gap) arrival.onGap();
    for (const message of answer.messages!) arrival.onMessage(message);
    return true;
  }

  #connect(): ReturnType<typeof connect> {
    return connect(this.#urls(), { transports: [this.#random.pick(TRANSPORTS)], relay: this.#random.chance(0.5) });
  }

  /** Also of nodes that are down, because after a kill of all nodes they come back there. */
  #urls(): string[] {
    return this.#random.shuffled([...this.#cluster.nodes.values()].map(({ url }) => url));
  }
}

interface Answer {
  readonly position?: string;
  readonly gap?: boolean;
  readonly messages?: readonly Message[];
}

async function until(isTrue: () => boolean): Promise<void> {
  for (const endAt = performance.now() + PATIENCE_MS; !isTrue() && performance.now() < endAt;) await pause(50);
}
