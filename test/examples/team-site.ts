/** The team example with PostgreSQL, behind the shipped configuration of nginx, and its pages in Chromium. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import type { ExecutionContext } from 'ava';
import type pg from 'pg';
import type { BrowserContext, Page } from 'playwright-core';
import { freePort } from '../../bench/harness/servers.js';
import { QUEUES } from '../../bench/sources/queues.js';
import { until } from '../../bench/torture/harness/cluster.js';
import { LAPTOP, launch, PAGE_TIMEOUT_MS } from '../console/chromium.js';
import { NGINX_FOR_APPS, startProxy } from '../deploy/proxies.js';
import { PATIENCE_MS } from '../process/started.js';
import { KEY, untilConnected } from './instances.js';

const SERVER = fileURLToPath(new URL('../../examples/team/server.js', import.meta.url));
/** The number of messages that a channel keeps. */
export const HISTORY = 25;

export interface TeamTab {
  readonly page: Page;
  readonly user: string;
  /** The last part of the path of each GET request to the API. */
  readonly fetches: string[];
}

export class TeamSite {
  readonly db: pg.Pool;
  readonly ports: readonly number[];
  readonly mails: string[] = [];
  readonly pageErrors: string[] = [];
  readonly #t: ExecutionContext;
  readonly #databaseUrl: string;
  readonly #processes = new Map<number, ChildProcess>();
  readonly #sessions = new Map<string, { context: BrowserContext; cookie: string }>();
  #url = '';

  /** Logs in ann, bob and eve. */
  static async start(t: ExecutionContext, instances: number): Promise<TeamSite> {
    const postgres = await QUEUES.postgres();
    t.teardown(() => postgres.close());
    const site = new TeamSite(t, postgres, await Promise.all(Array.from({ length: instances }, () => freePort())));
    await Promise.all(site.ports.map((port) => site.startInstance(port)));
    await untilConnected(site.ports.map((port) => ({ port })));
    const upstreams = site.ports.map((port) => ({ url: `http://127.0.0.1:${port}` }));
    site.#url = (await startProxy(t, NGINX_FOR_APPS, upstreams)).url;
    const browser = await launch();
    t.teardown(() => browser.close());
    for (const user of ['ann', 'bob', 'eve']) {
      const context = await browser.newContext({ viewport: LAPTOP });
      context.setDefaultTimeout(PAGE_TIMEOUT_MS);
      await context.request.post(`${site.#url}/login`, { form: { user } });
      const cookie = (await context.cookies()).map(({ name, value }) => `${name}=${value}`).join('; ');
      site.#sessions.set(user, { context, cookie });
    }
    return site;
  }

  private constructor(t: ExecutionContext, postgres: { url: string; pool: pg.Pool }, ports: readonly number[]) {
    this.#t = t;
    this.#databaseUrl = postgres.url;
    this.db = postgres.pool;
    this.ports = ports;
  }

  /** That of nginx. */
  get url(): string {
    return this.#url;
  }

  /** Resolves once the instance is ready. */
  async startInstance(port: number): Promise<void> {
    const env = {
      PORT: String(port),
      DATABASE_URL: this.#databaseUrl,
      MAIL_DELAY_SECONDS: '1',
      HALOD_API_KEY: KEY,
      HALOD_CLUSTER_SECRET: 'the cluster secret of this test',
      HALOD_SEED: this.ports.map((seed) => `127.0.0.1:${seed}`).join(),
      HALOD_TRUST_PROXY: 'loopback',
      HALOD_HISTORY: String(HISTORY),
    };
    const child = spawn(process.execPath, [SERVER], { env, stdio: ['ignore', 'pipe', 'inherit'] });
    this.#t.teardown(() => child.kill('SIGKILL'));
    this.#processes.set(port, child);
    let hasStarted = false;
    createInterface(child.stdout).on('line', (line) => {
      if (line.startsWith('Mail')) this.mails.push(line);
      else hasStarted = true;
    });
    await until(
      'the instance is ready',
      PATIENCE_MS,
      async () => hasStarted && (await fetch(`http://127.0.0.1:${port}/halod/readyz`)).ok,
    );
  }

  async stopInstance(port: number, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const child = this.#processes.get(port)!;
    child.kill(signal);
    await once(child, 'exit');
  }

  /** The port of the instance that owns the channel. */
  async ownerOf(channel: string): Promise<number> {
    const headers = { authorization: `Bearer ${KEY}` };
    const located = await fetch(`http://127.0.0.1:${this.ports[0]}/halod/v1/locate/${channel}`, { headers });
    return Number(new URL(((await located.json()) as { owner: { url: string } }).owner.url).port);
  }

  /** Sends a request through nginx, and resolves with its status. */
  async call(user: string, method: string, path: string, body?: object): Promise<number> {
    const headers = { cookie: this.#sessions.get(user)?.cookie ?? '', 'content-type': 'application/json' };
    const response = await fetch(this.#url + path, { method, headers, body: body ? JSON.stringify(body) : null });
    await response.arrayBuffer();
    return response.status;
  }

  async open(user: string, url = this.#url): Promise<TeamTab> {
    const page = await this.#sessions.get(user)!.context.newPage();
    const fetches: string[] = [];
    page.on('pageerror', (error) => this.pageErrors.push(error.message));
    page.on('request', (request) => {
      const { pathname } = new URL(request.url());
      if (request.method() === 'GET' && pathname.startsWith('/api/')) fetches.push(pathname.split('/').at(-1)!);
    });
    await page.goto(url);
    return { page, user, fetches };
  }

  /** Waits until each tab shows the first project, and its user's unread counts, as they are in the database. */
  async untilEqual(tabs: readonly TeamTab[]): Promise<void> {
    for (const { page, user } of tabs) {
      let pair: [unknown, unknown] = [null, null];
      const isEqual = async (): Promise<boolean> => {
        const shown = await shownOn(page);
        pair = [shown, await this.#stored(user, Math.max(shown.chat.length, 30))];
        return isDeepStrictEqual(...pair);
      };
      await until(`a page of ${user} equals the database`, PATIENCE_MS, isEqual).catch((error) => {
        this.#t.deepEqual(...pair);
        throw error;
      });
    }
  }

  async #stored(user: string, messages: number): Promise<unknown> {
    const sql = `select
      array(select p.name || ' ' || coalesce(nullif(last - read, 0)::text, '')
        from projects p join members m on project = id where m.name = $1 order by id) as projects,
      array(select name from members where project = 1 order by name) as members,
      array(select title || ' ' || status from issues where project = 1
        order by array_position(array['todo', 'doing', 'done'], status), id) as board,
      array(select author || ' ' || text from messages where project = 1 order by number desc limit $2) as chat`;
    return (await this.db.query(sql, [user, messages])).rows[0];
  }
}

export function shownOn(page: Page): Promise<Record<'projects' | 'members' | 'board' | 'chat', string[]>> {
  return page.evaluate(() => {
    const texts = (selector: string) => Array.from(document.querySelectorAll(selector), (e) => e.textContent);
    const board = Array.from(document.querySelectorAll('select'), (e) => `${e.ariaLabel} ${e.value}`);
    return { projects: texts('nav button'), members: texts('header span'), board, chat: texts('li') };
  });
}
