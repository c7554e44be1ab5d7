/** The users of the app during a deploy. They record what was acknowledged and what arrived, and checks.ts compares the two. */
import { setTimeout as pause } from 'node:timers/promises';
import { type Client, connect, type Publisher, publisher } from '../../lib/client/index.js';
import { type LoopbackPlatform, PATIENCE_MS } from './platform.js';

export const ROOMS = Array.from({ length: 20 }, (_, i) => `room:${i}`);
export const ANSWER = 'abcde';
export const LAST_TEXT = 'last';
const TRANSPORTS = ['websocket', 'sse', 'poll'] as const;
const ROOM_PAUSE_MS = 1_000;
const PAUSE_MS = 250;
const ANSWER_PAUSE_MS = 700;
/** The number of keys, and of waiting jobs, before the deploy. It is enough to reveal the loss of a few percent of the slots. */
const STORED_BEFORE = 200;

export interface RoomFollower {
  readonly name: string;
  /** By room. */
  readonly texts: Map<string, string[]>;
  /** `channel` is missing if the gap is in all rooms. */
  readonly gaps: { readonly channel?: string | null | undefined; readonly reason: string }[];
}

interface Answer {
  readonly channel: string;
  text: string;
  /** `done`, or the error. */
  end?: string;
}

export class DeployLoad {
  /** The acknowledged texts of each room, in order. */
  readonly rooms = new Map(ROOMS.map((room): [string, string[]] => [room, []]));
  /** The channels with an acknowledged key (`doc`), job that runs at once (`job`) or job without a worker (`mail`). */
  readonly acked: Record<'doc' | 'job' | 'mail', string[]> = { doc: [], job: [], mail: [] };
  readonly failedPublishes: string[] = [];
  readonly readers: RoomFollower[] = [];
  readonly answers: Answer[] = [];
  readonly doneJobs: string[] = [];
  /** The gaps of workers and streams. */
  readonly otherGaps: string[] = [];
  readonly #platform: LoopbackPlatform;
  readonly #clients: Client[] = [];
  readonly #backend: Publisher;
  readonly #loops: Promise<void>[] = [];
  #isRunning = true;
  #count = 0;
  #longestPublishMs = 0;

  constructor(platform: LoopbackPlatform) {
    this.#platform = platform;
    this.#backend = publisher(platform.url, { apiKey: platform.apiKey });
    platform.on('output', (line) => {
      const [event, value] = line.split(' ');
      if (event === 'done') this.doneJobs.push(value!);
      else this.otherGaps.push(`worker ${value}`);
    });
  }

  get longestPublishMs(): number {
    return this.#longestPublishMs;
  }

  async start(): Promise<void> {
    await this.#platform.call('PUT', '/v1/groups/jobs', { match: 'job:*' });
    await this.#platform.call('PUT', '/v1/groups/mail', { match: 'mail:*' });
    for (const transport of TRANSPORTS)
      this.#follow(transport, connect(this.#platform.url, { transports: [transport] }), ROOMS);
    this.#follow('pattern', connect(this.#platform.url), [{ match: 'room:*' }]);
    const stored = Array.from({ length: STORED_BEFORE }, () => [this.#store('doc', false), this.#store('mail', false)]);
    await Promise.all(stored.flat());
    this.#longestPublishMs = 0;
    for (const [i, room] of ROOMS.entries())
      this.#repeat(ROOM_PAUSE_MS, () => this.#say(room, String(this.#count++), i % 2 === 0));
    for (const kind of ['doc', 'job', 'mail'] as const) this.#repeat(PAUSE_MS, () => this.#store(kind, true));
    this.#repeat(ANSWER_PAUSE_MS, () => this.#ask());
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#loops);
  }

  /** A reader that has this message of a room will get no other. */
  async sayLast(): Promise<void> {
    await Promise.all(ROOMS.map((room) => this.#backend.publish(room, { text: LAST_TEXT })));
  }

  async close(): Promise<void> {
    this.#isRunning = false;
    await Promise.all([this.#backend.close(), ...this.#clients.map((client) => client.close())]);
  }

  #repeat(meanPauseMs: number, step: () => Promise<void>): void {
    const loop = async (): Promise<void> => {
      while (this.#isRunning) await step().then(() => pause(2 * meanPauseMs * Math.random()));
    };
    this.#loops.push(loop());
  }

  #follow(name: string, client: Client, subjects: readonly (string | { match: string })[]): void {
    const reader: RoomFollower = { name, texts: new Map(ROOMS.map((room) => [room, []])), gaps: [] };
    this.readers.push(reader);
    this.#clients.push(client);
    for (const subject of subjects) {
      // a pattern has the same two events
      const subscription = client.subscribe<{ text: string }>(subject as string, { after: 'start' });
      subscription.on('message', ({ channel, data }) => reader.texts.get(channel)!.push(data.text));
      subscription.on('gap', (gap) =>
        reader.gaps.push(typeof subject === 'string' ? { ...gap, channel: subject } : gap),
      );
    }
  }

  async #say(room: string, text: string, isThroughApp: boolean): Promise<void> {
    if (await this.#publish(room, { text }, {}, isThroughApp)) this.rooms.get(room)!.push(text);
  }

  async #store(kind: keyof DeployLoad['acked'], isThroughApp: boolean): Promise<void> {
    const channel = `${kind}:${this.#count++}`;
    const options = kind === 'doc' ? { key: 'title' } : {};
    if (await this.#publish(channel, channel, options, isThroughApp)) this.acked[kind].push(channel);
  }

  /** Resolves with whether the message was acknowledged, by the app's route or else to a publisher outside the app. */
  async #publish(channel: string, data: unknown, options: { key?: string }, isThroughApp: boolean): Promise<boolean> {
    const beganMs = performance.now();
    try {
      if (isThroughApp) await this.#post('/publish', { channel, data, ...options });
      else await this.#backend.publish(channel, data, options);
      return true;
    } catch (error) {
      this.failedPublishes.push(`${channel}: ${(error as Error).cause ?? error}`);
      return false;
    } finally {
      this.#longestPublishMs = Math.max(this.#longestPublishMs, performance.now() - beganMs);
    }
  }

  async #ask(): Promise<void> {
    const answer: Answer = { channel: `answer:${this.#count++}`, text: '' };
    const read = async (): Promise<string> => {
      const chunks = this.#clients[0]!.subscribe(answer.channel, { after: 'start' });
      chunks.on('gap', ({ reason }) => this.otherGaps.push(`stream ${reason}`));
      for await (const { data } of chunks) answer.text += data;
      return 'done';
    };
    try {
      await this.#post('/answer', { channel: answer.channel, chunks: [...ANSWER] });
      this.answers.push(answer);
      void read()
        .catch(String)
        .then((end) => Object.assign(answer, { end }));
    } catch (error) {
      this.failedPublishes.push(`${answer.channel}: ${error}`);
    }
  }

  async #post(path: string, body: object): Promise<void> {
    const response = await fetch(this.#platform.nextInstance()!.url + path, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(PATIENCE_MS),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(text);
  }
}
