/** The process that publishes during a storm, as an app's backend does, and calls the health checks, as Kubernetes does. */
import http from 'node:http';
import https from 'node:https';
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

type Publish = (user: string, message: StormMessage) => void;

const OTHERS_INTERVAL_MS = 50;
/** The returning users get few messages during the storm, so that the servers' time goes to connections. */
const RETURNING = { intervalMs: 200, batch: 10 } as const;
const HEALTH = { intervalMs: 500, timeoutMs: 1_000 } as const;
const HEALTH_PATHS: Readonly<Record<StormSystem, string>> = { halod: '/readyz', centrifugo: '/health' };
const CONNECTIONS_PER_NODE = 4;

const transportOf = (url: string): typeof http | typeof https => (url.startsWith('https') ? https : http);

/** Resolves with the status, or with 0 if there was no response. */
function statusOf(url: string, options: http.RequestOptions, body?: string): Promise<number> {
  return new Promise((resolve) => {
    const request = transportOf(url).request(url, options, (response) => {
      response.resume().on('close', () => resolve(response.statusCode!));
    });
    request.on('error', () => resolve(0)).end(body);
  });
}

/** A publish that fails shows as a message that never arrives. */
function halodPublisher(nodeUrls: readonly string[]): Publish {
  const halod = publisher(nodeUrls, { apiKey: API_KEY });
  return (user, message) => void halod.publish(`@${user}`, message).catch(() => {});
}

/** Each request takes all waiting messages, and the connections stay open, so that the storm does not delay new ones. */
function centrifugoPublisher(nodeUrls: readonly string[]): Publish {
  const idle = Array.from({ length: CONNECTIONS_PER_NODE }, () => nodeUrls)
    .flat()
    .map((url) => ({ url, agent: new (transportOf(url).Agent)({ keepAlive: true }) }));
  const waiting: object[] = [];
  const flush = async (): Promise<void> => {
    const connection = waiting.length > 0 ? idle.shift() : undefined;
    if (connection === undefined) return;
    const options = { agent: connection.agent, method: 'POST', headers: { 'x-api-key': API_KEY } };
    const body = JSON.stringify({ commands: waiting.splice(0), parallel: true });
    await statusOf(`${connection.url}/api/batch`, options, body);
    idle.push(connection);
    void flush();
  };
  return (channel, data) => {
    if (waiting.push({ publish: { channel, data } }) === 1) setImmediate(flush);
  };
}

export class StormBackend {
  readonly #setup: BackendSetup;
  readonly #publish: Publish;
  readonly #timers: NodeJS.Timeout[] = [];
  readonly #healthChecks: Promise<number>[] = [];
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
    this.#every(RETURNING.intervalMs, () => {
      for (const user of this.#unsent.splice(0, RETURNING.batch)) this.#send(user);
    });
    this.#every(HEALTH.intervalMs, () => {
      const options = { agent: false, signal: AbortSignal.timeout(HEALTH.timeoutMs) };
      for (const url of nodeUrls) this.#healthChecks.push(statusOf(url + HEALTH_PATHS[system], options));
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

  #every(intervalMs: number, action: () => void): void {
    this.#timers.push(setInterval(action, intervalMs));
  }

  #send(user: string): void {
    this.#publish(user, { id: ++this.#lastId, sentMicros: nowMicros() });
  }
}

exposeToParent((setup: BackendSetup) => {
  shareTlsContext();
  return new StormBackend(setup);
});
