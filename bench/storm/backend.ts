/** The process that publishes during a storm, as an app's backend does, and calls the health checks, as Kubernetes does. */
import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';
import { publisher } from '../../lib/client/index.js';
import { nowMicros } from '../harness/clock.js';
import { API_KEY } from '../harness/credentials.js';
import { exposeToParent } from '../harness/remote.js';
import type { StormMessage } from './libraries.js';
import { shareTlsContext } from './network.js';
import type { StormSystem } from './scene.js';

interface BackendSetup {
  readonly system: StormSystem;
  readonly nodeUrls: readonly string[];
  readonly others: readonly string[];
}

/** Resolves with whether the message was acknowledged. */
type Publish = (user: string, message: StormMessage) => Promise<boolean>;

const OTHERS_INTERVAL_MS = 50;
/** The returning users get few messages during the storm, so that the servers' time goes to connections. */
const RETURNING = { intervalMs: 200, batch: 10 } as const;
const HEALTH = { intervalMs: 500, timeoutMs: 1_000 } as const;
const HEALTH_PATHS: Readonly<Record<StormSystem, string>> = { halod: '/readyz', centrifugo: '/health' };
const CONNECTIONS_PER_NODE = 4;

const transportOf = (url: string): typeof http | typeof https => (url.startsWith('https') ? https : http);

/** The status is 0 if there was no complete response. */
async function call(
  url: string,
  options: http.RequestOptions,
  body?: string,
): Promise<{ status: number; body: string }> {
  const request = transportOf(url)
    .request(url, options)
    .on('error', () => {})
    .end(body);
  try {
    const [response] = (await once(request, 'response')) as [http.IncomingMessage];
    return { status: response.statusCode!, body: await text(response) };
  } catch {
    return { status: 0, body: '' };
  }
}

function halodPublisher(nodeUrls: readonly string[]): Publish {
  const halod = publisher(nodeUrls, { apiKey: API_KEY });
  return (user, message) =>
    halod.publish(`@${user}`, message).then(
      () => true,
      () => false,
    );
}

/** Each request takes all waiting messages, and the connections stay open, so that the storm does not delay new ones. */
function centrifugoPublisher(nodeUrls: readonly string[]): Publish {
  const idle = Array.from({ length: CONNECTIONS_PER_NODE }, () => nodeUrls)
    .flat()
    .map((url) => ({ url, agent: new (transportOf(url).Agent)({ keepAlive: true }) }));
  const waiting: { publish: object; resolve(isAcknowledged: boolean): void }[] = [];
  const flush = async (): Promise<void> => {
    const connection = waiting.length > 0 ? idle.shift() : undefined;
    if (connection === undefined) return;
    const options = { agent: connection.agent, method: 'POST', headers: { 'x-api-key': API_KEY } };
    const batch = waiting.splice(0);
    const request = JSON.stringify({ commands: batch.map(({ publish }) => ({ publish })), parallel: true });
    const { status, body } = await call(`${connection.url}/api/batch`, options, request);
    const replies: { publish?: object }[] = status === 200 ? (JSON.parse(body).replies ?? []) : [];
    for (const [index, { resolve }] of batch.entries()) resolve(replies[index]?.publish !== undefined);
    idle.push(connection);
    void flush();
  };
  return (channel, data) =>
    new Promise((resolve) => {
      if (waiting.push({ publish: { channel, data }, resolve }) === 1) setImmediate(flush);
    });
}

export class StormBackend {
  readonly #setup: BackendSetup;
  readonly #publish: Publish;
  readonly #timers: NodeJS.Timeout[] = [];
  readonly #healthChecks: Promise<number>[] = [];
  #acknowledged: { readonly user: string; readonly id: number }[] = [];
  /** The returning users who have not been sent their message. */
  #unsent: string[] = [];
  #sentToOthers = 0;
  #lastId = 0;

  constructor(setup: BackendSetup) {
    const { system, nodeUrls, others } = setup;
    this.#setup = setup;
    this.#publish = system === 'halod' ? halodPublisher(nodeUrls) : centrifugoPublisher(nodeUrls);
    this.#every(OTHERS_INTERVAL_MS, () => this.#send(others[this.#sentToOthers++ % others.length]!));
  }

  /** Called just before the kill. Returns the time from which messages count. */
  begin(returning: readonly string[]): number {
    const { system, nodeUrls } = this.#setup;
    this.#unsent = [...returning];
    this.#sentToOthers = 0;
    this.#acknowledged = [];
    this.#every(RETURNING.intervalMs, () => {
      for (const user of this.#unsent.splice(0, RETURNING.batch)) this.#send(user);
    });
    this.#every(HEALTH.intervalMs, () => {
      const options = { agent: false, signal: AbortSignal.timeout(HEALTH.timeoutMs) };
      for (const url of nodeUrls)
        this.#healthChecks.push(call(url + HEALTH_PATHS[system], options).then(({ status }) => status));
    });
    return nowMicros();
  }

  async end(): Promise<{ sentToOthers: number; healthStatuses: number[] }> {
    for (const timer of this.#timers) clearInterval(timer);
    return { sentToOthers: this.#sentToOthers, healthStatuses: await Promise.all(this.#healthChecks) };
  }

  /** Sends their message to those of these users who were not sent it during the storm. */
  sendRest(users: ReadonlySet<string>): void {
    for (const user of this.#unsent.splice(0)) if (users.has(user)) this.#send(user);
  }

  /** The messages since `begin` that the nodes have acknowledged. */
  acknowledged(): readonly { readonly user: string; readonly id: number }[] {
    return this.#acknowledged;
  }

  #every(intervalMs: number, action: () => void): void {
    this.#timers.push(setInterval(action, intervalMs));
  }

  #send(user: string): void {
    const [id, acknowledged] = [++this.#lastId, this.#acknowledged];
    void this.#publish(user, { id, sentMicros: nowMicros() }).then(
      (isDone) => isDone && acknowledged.push({ user, id }),
    );
  }
}

exposeToParent((setup: BackendSetup) => {
  shareTlsContext();
  return new StormBackend(setup);
});
