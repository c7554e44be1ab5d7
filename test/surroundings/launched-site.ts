/** Instances of an app behind a load balancer, with a page that stays open while they are restarted and replaced. */
import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { freePort } from '../../bench/harness/servers.js';
import { until } from '../../bench/torture/harness/cluster.js';
import { connect } from '../../lib/client/index.js';
import type { AppCommand } from '../examples/framework-app.js';
import { KEY, siteAt } from '../examples/framework-site.js';
import { balance } from '../node/balancer.js';
import { call, post, within } from '../node/running.js';
import { type Installed, LAUNCHERS, type Launch } from './launcher-table.js';

const PATIENCE_MS = 60_000;
const WITH_KEY = { headers: { authorization: `Bearer ${KEY}` } };

interface Instance {
  readonly port: number;
  readonly launch: Launch;
  readonly command: AppCommand;
}

export class LaunchedSite {
  readonly #t: ExecutionContext;
  readonly #installed: Installed;
  readonly #name: string;
  /** The balancer reads this list for each connection. */
  readonly #ports: number[];
  readonly #url: string;
  readonly #closed = new AbortController();
  readonly #acknowledged: number[] = [];
  /** What the page has got from halod's client, and from the app's own route. */
  readonly #shown: Record<'client' | 'events', unknown[]> = { client: [], events: [] };
  #lastNumber = 0;

  private constructor(t: ExecutionContext, installed: Installed, name: string, ports: number[], url: string) {
    this.#t = t;
    this.#installed = installed;
    this.#name = name;
    this.#ports = ports;
    this.#url = url;
    t.teardown(() => this.close());
  }

  static async create(t: ExecutionContext, installed: Installed, name: string, port: number): Promise<LaunchedSite> {
    const ports = [port];
    return new LaunchedSite(t, installed, name, ports, (await balance(t, ports)).url);
  }

  /** Resolves once the instance is ready. */
  async start(launch: Launch, port: number, variables: Record<string, string>): Promise<Instance> {
    const common = { NODE_ENV: 'production', PORT: String(port), HALOD_ANONYMOUS: 'news', HALOD_API_KEY: KEY };
    const command = this.#installed.app.start(launch.line, { ...common, ...launch.variables, ...variables });
    const isReady = (): Promise<boolean> =>
      call(siteAt(port), '/halod/readyz', { headers: { connection: 'close' } }).then(
        ({ status }) => status === 200,
        () => false,
      );
    await until(`the start (${this.#name})`, PATIENCE_MS, isReady);
    return { port, launch, command };
  }

  routeTo(instances: readonly Instance[]): void {
    this.#ports.splice(0, Number.POSITIVE_INFINITY, ...instances.map(({ port }) => port));
  }

  /** Resolves once all their processes have ended. Publishes go on meanwhile. */
  async stop(instances: readonly Instance[], signal: NodeJS.Signals): Promise<void> {
    const publishing = this.publish(20);
    for (const { command, launch } of instances)
      if (signal === 'SIGKILL' || launch.signalsAll) command.kill(signal);
      else command.killFirst(signal);
    const ended = Promise.all(instances.map(({ command }) => command.ended));
    await within(Promise.all([ended, publishing]), `the end after ${signal} (${this.#name})`, PATIENCE_MS);
  }

  /** Tries `count` numbers, and remembers those that are acknowledged. */
  async publish(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      const number = ++this.#lastNumber;
      const answer = await post({ url: this.#url }, '/news', { number }).catch(() => null);
      if (answer?.body?.channel === 'news') this.#acknowledged.push(number);
    }
  }

  openPage(): void {
    const client = connect(`${this.#url}/halod`);
    this.#closed.signal.addEventListener('abort', () => void client.close());
    const news = client.subscribe('news', { after: 'start' });
    news.on('message', ({ data }) => this.#shown.client.push(data));
    news.on('gap', () => this.#shown.client.push('gap'));
    void this.#readEvents();
  }

  /** Like an `EventSource`, it reuses its connection, resumes after its last id, and gives up after any status but 200. */
  async #readEvents(): Promise<void> {
    const { signal } = this.#closed;
    for (let id = ''; !signal.aborted; await pause(250)) {
      const headers = { accept: 'text/event-stream', ...(id && { 'last-event-id': id }) };
      try {
        const { status, body } = await fetch(`${this.#url}/events`, { headers, signal });
        if (status !== 200) return void this.#shown.events.push(`status ${status}`);
        let unread = '';
        for await (const text of body!.pipeThrough(new TextDecoderStream())) {
          const blocks = (unread + text).split('\n\n');
          unread = blocks.pop()!;
          for (const block of blocks) {
            id = /^id: ?(.+)/m.exec(block)?.[1] ?? id;
            const [event, data] = [/^event: ?(.+)/m.exec(block)?.[1], /^data: ?(.+)/m.exec(block)?.[1]];
            if (event === 'gap') this.#shown.events.push('gap');
            else if (event === undefined && data) this.#shown.events.push(JSON.parse(data).data);
          }
        }
      } catch {
        // the connection was refused or cut
      }
    }
  }

  /** The site accepts publishes, has all that it has acknowledged, and the page has shown each of them once. */
  async check(when: string): Promise<void> {
    const what = `${when} (${this.#name})`;
    const wanted = this.#acknowledged.length + 30;
    const hasPublished = (): Promise<boolean> => this.publish(10).then(() => this.#acknowledged.length >= wanted);
    await until(`publishes ${what}`, PATIENCE_MS, hasPublished);
    for (const [reader, shown] of Object.entries(this.#shown)) {
      const hasEnded = (): boolean =>
        shown.includes(this.#acknowledged.at(-1)) || shown.some((n) => typeof n === 'string');
      await until(`the page's ${reader} ${what}`, PATIENCE_MS, hasEnded);
      // a publish that got no answer may be stored or not
      const certain = shown.filter((n) => typeof n !== 'number' || this.#acknowledged.includes(n));
      this.#t.deepEqual(certain, this.#acknowledged, `the page's ${reader} ${what}`);
    }
    const lost: number[] = [];
    for (const number of this.#acknowledged) {
      const read = () => call(siteAt(this.#ports[0]!), `/halod/v1/history/order:${number}`, WITH_KEY).catch(() => null);
      const { length } = await until(`the history ${what}`, PATIENCE_MS, async () => (await read())?.body.messages);
      if (length !== 1) lost.push(number);
    }
    this.#t.deepEqual(lost, [], `lost ${what}`);
  }

  close(): void {
    this.#closed.abort();
  }
}

type Launcher = keyof typeof LAUNCHERS;

/** A single instance with a directory is stopped, and then started again. */
export async function restart(t: ExecutionContext, installed: Installed, launcher: Launcher): Promise<void> {
  const port = await freePort();
  const site = await LaunchedSite.create(t, installed, launcher, port);
  const variables = { HALOD_DATA: await mkdtemp(join(installed.app.folder, '../data-')) };
  const start = async (): Promise<Instance> => site.start(await LAUNCHERS[launcher](installed), port, variables);
  const first = await start();
  site.openPage();
  await site.check('before the restart');
  await site.stop([first], 'SIGTERM');
  const second = await start();
  await site.check('after the restart');
  site.close();
  second.command.kill('SIGKILL');
}

/** Two instances without directories are replaced by two that are ready: first gracefully, and then by SIGKILL. */
export async function deploy(t: ExecutionContext, installed: Installed, launcher: Launcher): Promise<void> {
  const firstPort = await freePort(6);
  const site = await LaunchedSite.create(t, installed, launcher, firstPort);
  const startPair = async (port: number): Promise<Instance[]> => {
    const seeds = [Math.max(firstPort, port - 2), port, port + 1].map((seed) => `127.0.0.1:${seed}`);
    const variables = { HALOD_DATA: 'false', HALOD_SEED: [...new Set(seeds)].join() };
    const launches = [await LAUNCHERS[launcher](installed), await LAUNCHERS[launcher](installed)];
    return Promise.all(launches.map((launch, i) => site.start(launch, port + i, variables)));
  };
  let running = await startPair(firstPort);
  site.routeTo(running);
  site.openPage();
  await site.check('before the deploys');
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    const old = running;
    running = await startPair(old[0]!.port + 2);
    site.routeTo(running);
    await site.stop(old, signal);
    await site.check(`after a deploy by ${signal}`);
  }
  site.close();
  for (const { command } of running) command.kill('SIGKILL');
}
