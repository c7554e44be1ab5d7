/** Users who set and remove keys and edit their messages with halod's client, over every transport: see test/sim/checkers/state.ts. */
import { setTimeout as pause } from 'node:timers/promises';
import { type Client, connect, type HalodError, type Subscription } from '../../../lib/client/index.js';
import type { History } from '../../../lib/wire/queries.js';
import { checkState, REFUSALS, type SeenState, SHARED, type StateWrite } from '../../../test/sim/checkers/state.js';
import type { SeededRandom } from '../../../test/sim/world-random.js';
import type { TortureOutcome } from '../scenario.js';
import type { TortureCluster } from './cluster.js';

const TRANSPORTS = ['websocket', 'sse', 'poll', 'websocket', 'websocket', 'websocket'] as const;
const [BOARD, NOTES] = ['board', 'notes'];
/** The history of the board is full after twenty seconds, so most values exist only as keys. */
const WRITE_INTERVAL_MS = 120;
const OWN_KEYS = 500;
/** Few enough for the history to keep the edits of an hour. */
const EDIT_SHARE = 0.03;
const NOTES_MAX = 10;
const SETTLE_MS = 40_000;

interface KeyUser {
  readonly user: string;
  readonly client: Client;
  readonly board: Subscription;
  /** The text of every message in `NOTES`, by its id. */
  readonly texts: Map<string, unknown>;
  readonly ownNotes: string[];
}

export class TortureKeys {
  readonly #cluster: TortureCluster;
  readonly #random: SeededRandom;
  readonly #users: readonly KeyUser[];
  readonly #writes: StateWrite[] = [];
  readonly #unanswered = new Set<Promise<void>>();
  readonly #timer: NodeJS.Timeout;

  constructor(cluster: TortureCluster, random: SeededRandom) {
    this.#cluster = cluster;
    this.#random = random;
    this.#users = TRANSPORTS.map((transport, i) => {
      const user = `keeper${i}`;
      const client = connect(cluster.urls, { user, transports: [transport] });
      const texts = new Map<string, unknown>();
      const notes = client.subscribe(NOTES, { after: 'start' });
      notes.on('message', ({ id, data }) => texts.has(id) || texts.set(id, data));
      notes.on('edited', ({ id, data }) => texts.set(id, data));
      return { user, client, board: client.subscribe(BOARD, { state: true }), texts, ownNotes: [] };
    });
    this.#timer = setInterval(() => {
      for (const user of this.#users) this.#act(user);
    }, WRITE_INTERVAL_MS);
  }

  #act({ user, client, ownNotes }: KeyUser): void {
    const random = this.#random;
    const value = `${user}/${this.#writes.length}`;
    if (!random.chance(EDIT_SHARE)) {
      const key = random.chance(0.2) ? SHARED + random.below(5) : `${user} ${random.below(OWN_KEYS)}`;
      const data = random.chance(0.25) ? null : value;
      this.#record(`${BOARD} ${key}`, data, client.publish(BOARD, data, { key }));
    } else if (ownNotes.length < NOTES_MAX) {
      const stored = client.publish(NOTES, value, { id: value }).then(() => ownNotes.push(value));
      this.#record(`${NOTES} ${value}`, value, stored);
    } else {
      const replaces = random.pick(ownNotes);
      this.#record(`${NOTES} ${replaces}`, value, client.publish(NOTES, value, { replaces }));
    }
  }

  #record(subject: string, value: string | null, publishing: Promise<unknown>): void {
    const write: StateWrite = { subject, value, outcome: 'unknown' };
    this.#writes.push(write);
    const answered = publishing
      .then(
        () => 'stored' as const,
        ({ code }: HalodError) => (REFUSALS.includes(code) ? 'refused' : 'unknown'),
      )
      .then((outcome) => {
        write.outcome = outcome;
        this.#unanswered.delete(answered);
      });
    this.#unanswered.add(answered);
  }

  /** Stops writing, and waits until every user has what the owners have. */
  async finish(): Promise<TortureOutcome> {
    clearInterval(this.#timer);
    await Promise.all(this.#unanswered);
    const check = async () => {
      const views = this.#users.map(({ user, board, texts }) => [user, viewOf(board.state, texts)] as const);
      return checkState(this.#writes, await this.#ownersView(), new Map(views));
    };
    let violations = await check();
    for (const endAt = performance.now() + SETTLE_MS; violations.length > 0 && performance.now() < endAt; ) {
      await pause(1_000);
      violations = await check();
    }
    await Promise.all(this.#users.map(({ client }) => client.close()));
    const count = (rule: string): number => violations.filter((violation) => violation.rule === rule).length;
    return {
      failures: violations.map(({ rule, what }) => `${rule}: ${what}`),
      figures: [
        { name: 'keys set or removed, and edits', value: this.#writes.filter((w) => w.outcome === 'stored').length },
        { name: 'values lost, or removed keys back', value: count('value-lost'), goalMax: 0 },
        { name: "values of readers that differ from the owner's", value: count('state-differs'), goalMax: 0 },
      ],
    };
  }

  async #ownersView(): Promise<SeenState> {
    const read = async (path: string): Promise<History> =>
      (await fetch(`${this.#cluster.live[0]!.url}/v1/history/${path}`)).json() as Promise<History>;
    const state = new Map<string, unknown>();
    for (let after: string | undefined = 'state'; after !== undefined; ) {
      const { messages, more }: History = await read(`${BOARD}?after=${encodeURIComponent(after)}`);
      for (const { key, data } of messages) state.set(key!, data);
      after = more && `state-${messages.at(-1)!.version}`;
    }
    const { messages } = await read(`${NOTES}?limit=1000`);
    return viewOf(state, new Map(messages.map(({ id, data }) => [id, data])));
  }
}

function viewOf(state: ReadonlyMap<string, unknown>, texts: ReadonlyMap<string, unknown>): SeenState {
  const keys = [...state].map(([key, value]) => [`${BOARD} ${key}`, value]);
  const notes = [...texts].map(([id, value]) => [`${NOTES} ${id}`, value]);
  return new Map([...keys, ...notes].filter(([, value]) => value !== null) as [string, string][]);
}
