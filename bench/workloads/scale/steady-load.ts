/** The load beside a case, in a process of its own: 50 users, who each get a message a second on a channel of their own. */
import { exposeToParent } from '../../harness/remote.js';
import { LeanWebSocket } from '../../harness/websocket.js';
import { until } from '../../torture/harness/cluster.js';

const USERS = 50;
const INTERVAL_MS = 20;
const DELIVERY_TIMEOUT_MS = 60_000;

export class SteadyLoad {
  readonly #sockets: LeanWebSocket[];
  /** When the messages that have not arrived yet were sent, by their number. */
  readonly #sentAt = new Map<number, number>();
  #sent = 0;
  #subscribed = 0;
  #delaysMs: number[] = [];
  #problem = '';

  constructor(urls: readonly string[]) {
    this.#sockets = Array.from({ length: USERS }, (_, user) => {
      const { hostname: host, port } = new URL(urls[user % urls.length]!);
      return new LeanWebSocket(
        { host, port: Number(port), path: `/v1/ws?user=steady${user}&relay=1` },
        {
          onOpen: () => undefined,
          onMessage: (data, start, end) => this.#onMessage(data.toString('utf8', start, end)),
          onClose: (code, why) => {
            this.#problem ||= `a user was disconnected: ${code} ${why}`;
          },
        },
      );
    });
  }

  async start(): Promise<void> {
    await this.#until('the steady load connects', () => this.#subscribed >= USERS);
    setInterval(() => this.#publish(), INTERVAL_MS);
  }

  /** Waits for the messages sent so far, and returns the delays from publish to delivery since the last call. */
  async takeDelaysMs(): Promise<number[]> {
    const sent = this.#sent;
    await this.#until('the steady load is delivered', () => [...this.#sentAt.keys()].every((n) => n >= sent));
    return this.#delaysMs.splice(0);
  }

  async #until(what: string, isDone: () => boolean): Promise<void> {
    await until(what, DELIVERY_TIMEOUT_MS, () => this.#problem !== '' || isDone());
    if (this.#problem !== '') throw new Error(`${what}: ${this.#problem}`);
  }

  #publish(): void {
    const ref = this.#sent++;
    this.#sentAt.set(ref, performance.now());
    const messages = [{ channel: `@steady${ref % USERS}`, data: ref }];
    this.#sockets[ref % USERS]!.send(JSON.stringify({ type: 'publish', ref, messages }));
  }

  #onMessage(text: string): void {
    const message = JSON.parse(text) as { type: string; data: number };
    if (message.type === 'subscribed') this.#subscribed++;
    if (text.includes('"error"')) this.#problem ||= text;
    if (message.type !== 'message') return;
    this.#delaysMs.push(performance.now() - this.#sentAt.get(message.data)!);
    this.#sentAt.delete(message.data);
  }
}

exposeToParent((urls: readonly string[]) => new SteadyLoad(urls));
