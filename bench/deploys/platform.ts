/**
 * A hosting platform on loopback. Each instance gets a new address and, with `data`, a new folder. It is behind the load balancer
 * from when `/readyz` first succeeds until it is told to stop. Afterwards its address accepts connections and never answers.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { removeDirectory, temporaryDirectory } from '../harness/servers.js';
import { until } from '../torture/harness/cluster.js';
import type { InstanceSetup } from './app.js';

/** For anything that must happen eventually. Nodes wait a minute for some things after half of them have died. */
export const PATIENCE_MS = 90_000;

export interface AppInstance {
  readonly host: string;
  readonly url: string;
  readonly child: ChildProcess;
  readonly exited: Promise<void>;
}

interface PlatformSettings {
  readonly port: number;
  readonly hasData: boolean;
  readonly noticeSeconds: number;
  readonly slots: number | undefined;
}

export class LoopbackPlatform extends EventEmitter<{
  output: [line: string];
  log: [line: string];
  fault: [text: string];
}> {
  readonly folder = temporaryDirectory();
  readonly apiKey = randomUUID();
  readonly #clusterSecret = randomUUID();
  readonly #addresses = join(this.folder, 'addresses');
  readonly #settings: PlatformSettings;
  readonly #instances: AppInstance[] = [];
  readonly #serving = new Set<AppInstance>();
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();
  #turn = 0;

  constructor(settings: PlatformSettings) {
    super();
    this.#settings = settings;
    mkdirSync(this.#addresses);
    this.#listen('127.0.0.1', (client) => {
      const host = this.nextInstance()?.host;
      if (host === undefined) return void client.destroy();
      const upstream = connect({ host, port: settings.port, noDelay: true }).on('error', () => client.destroy());
      client.on('close', () => upstream.destroy());
      client.pipe(upstream).pipe(client);
    });
  }

  /** Where clients reach halod through the load balancer. */
  get url(): string {
    return `http://127.0.0.1:${this.#settings.port}/halod`;
  }

  get serving(): AppInstance[] {
    return [...this.#serving];
  }

  nextInstance(): AppInstance | undefined {
    return this.serving[this.#turn++ % this.#serving.size];
  }

  /** Resolves once all of them are ready. */
  start(deployment: string, count: number): Promise<AppInstance[]> {
    return Promise.all(Array.from({ length: count }, () => this.#untilReady(this.#spawn(deployment))));
  }

  /** Sends SIGTERM, and SIGKILL when the notice is over. It waits for neither. */
  stop(instances: readonly AppInstance[]): void {
    const noticeMs = this.#settings.noticeSeconds * 1_000;
    for (const instance of instances) {
      this.#serving.delete(instance);
      instance.child.kill(noticeMs > 0 ? 'SIGTERM' : 'SIGKILL');
      setTimeout(() => instance.child.kill('SIGKILL'), noticeMs).unref();
      this.emit('log', `${instance.host} is told to stop`);
    }
  }

  /** Resolves with the number of instances that SIGKILL has ended. */
  async untilStopped(): Promise<number> {
    await Promise.all(this.#instances.filter(({ child }) => child.killed).map(({ exited }) => exited));
    return this.#instances.filter(({ child }) => child.signalCode === 'SIGKILL').length;
  }

  /** Calls halod's HTTP API at an instance. @throws Error unless the call succeeds */
  async call<Body>(method: string, path: string, body?: object, instance = this.nextInstance()!): Promise<Body> {
    const response = await fetch(`${instance.url}/halod${path}`, {
      method,
      headers: { authorization: `Bearer ${this.apiKey}`, 'content-type': 'application/json' },
      body: body === undefined ? null : JSON.stringify(body),
      signal: AbortSignal.timeout(PATIENCE_MS),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path} at ${instance.host}: ${response.status} ${text}`);
    return response.headers.get('content-type')?.includes('json') ? JSON.parse(text) : (text as Body);
  }

  async close(): Promise<void> {
    this.#serving.clear();
    for (const { child } of this.#instances) child.kill('SIGKILL');
    await this.untilStopped();
    for (const server of this.#servers) server.close();
    for (const socket of this.#sockets) socket.destroy();
    removeDirectory(this.folder);
  }

  #spawn(deployment: string): AppInstance {
    const { port, hasData, slots } = this.#settings;
    const host = `127.0.1.${this.#instances.length + 1}`;
    const secrets = { apiKey: this.apiKey, clusterSecret: this.#clusterSecret };
    const data = hasData && { data: join(this.folder, host) };
    const setup: InstanceSetup = {
      host,
      port,
      options: { seeds: [`app.test:${port}`], deployment, ...secrets, ...data, ...(slots && { slots }) },
    };
    writeFileSync(join(this.#addresses, host), '');
    const child = fork(new URL('app.js', import.meta.url), [JSON.stringify(setup)], {
      execArgv: ['--import', new URL('host-preload.js', import.meta.url).href],
      env: { ...process.env, ADDRESSES_FOLDER: this.#addresses },
      silent: true,
    });
    this.emit('log', `${host} starts in ${deployment}`);
    createInterface(child.stdout!).on('line', (line) => this.emit('output', line));
    createInterface(child.stderr!).on('line', (line) => this.emit('log', `${host}: ${line}`));
    const exited = once(child, 'exit').then(([code, signal]) => {
      this.emit(child.killed && !code ? 'log' : 'fault', `${host} has exited with ${signal ?? code}`);
      rmSync(join(this.#addresses, host));
      if (this.#serving.size > 0) this.#listen(host, (socket) => socket.resume());
    });
    const instance = { host, url: `http://${host}:${port}`, child, exited };
    this.#instances.push(instance);
    return instance;
  }

  async #untilReady(instance: AppInstance): Promise<AppInstance> {
    await until(`${instance.host} is ready`, PATIENCE_MS, () => {
      if (instance.child.killed || instance.child.exitCode !== null) throw new Error(`${instance.host} did not start`);
      return this.call('GET', '/readyz', undefined, instance).catch(() => undefined);
    });
    this.#serving.add(instance);
    this.emit('log', `${instance.host} is ready`);
    return instance;
  }

  #listen(host: string, accept: (socket: Socket) => void): void {
    const server = createServer({ noDelay: true }, (socket) => {
      this.#sockets.add(socket);
      accept(socket.on('error', () => undefined).on('close', () => this.#sockets.delete(socket)));
    });
    this.#servers.push(server.listen(this.#settings.port, host));
  }
}
