/** Starts PostgreSQL, PgBouncer, Redis, Kafka and NATS on free ports of the loopback interface. `install` in this folder provides them. */
import { execFileSync } from 'node:child_process';
import { chownSync, existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { RunningProcess } from '../../lib/cli/start/processes.js';
import {
  freePort,
  killTree,
  removeDirectory,
  SERVER_START_TIMEOUT_MS,
  startServer,
  temporaryDirectory,
} from '../harness/servers.js';

const INSTALLED = fileURLToPath(new URL('../../../bench/sources/node_modules/', import.meta.url));
export const POSTGRES = '/usr/lib/postgresql';
const HOST = '127.0.0.1';
/** PostgreSQL does not run as root. */
const NOBODY = 65_534;

export const ARE_INSTALLED = existsSync(join(INSTALLED, 'kafka'));
export const HOW_TO_INSTALL = 'run bench/sources/install as root on Debian';
export const PASSWORD = 'open/sesame';

/** @throws Error if `install` has not run */
export function checkInstalled(): void {
  if (!ARE_INSTALLED) throw new Error(`the servers are missing: ${HOW_TO_INSTALL}`);
}

export class Server {
  readonly port: number;
  #command: readonly string[];
  #directory: string;
  #process: RunningProcess | null = null;

  /** `prepare` writes the server's files, and returns its command. */
  static async start(prepare: (port: number, directory: string) => Promise<string[]> | string[]): Promise<Server> {
    const [port, directory] = [await freePort(), temporaryDirectory()];
    const server = new Server(await prepare(port, directory), port, directory);
    await server.start();
    return server;
  }

  private constructor(command: readonly string[], port: number, directory: string) {
    this.#command = command;
    this.port = port;
    this.#directory = directory;
  }

  get directory(): string {
    return this.#directory;
  }

  get process(): RunningProcess {
    return this.#process!;
  }

  /** After `kill`, it starts with its data. */
  async start(): Promise<void> {
    this.#process = await startServer(this.#command, this.port);
  }

  async kill(): Promise<void> {
    if (this.#process === null) return;
    killTree(this.#process);
    await this.#process.exited;
  }

  /** Kills this server, and restarts the other one at its port, as when an address is moved to it. */
  async replaceWith(other: Server): Promise<void> {
    await Promise.all([this.kill(), other.kill()]);
    this.#command = other.#command.map((word) => (word === String(other.port) ? String(this.port) : word));
    [this.#directory, other.#directory] = [other.#directory, this.#directory];
    await this.start();
  }

  async close(): Promise<void> {
    await this.kill();
    removeDirectory(this.#directory);
  }
}

/** Gives the directory to a user other than root. Returns the words that run a command as that user. */
function withoutRoot(directory: string): string[] {
  if (process.getuid!() !== 0) return [];
  chownSync(directory, NOBODY, NOBODY);
  return ['setpriv', `--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups'];
}

export function postgresProgram(name: string): string {
  return join(POSTGRES, readdirSync(POSTGRES).sort().at(-1)!, 'bin', name);
}

/** With a `primary`, it is a standby of that server. Its Unix socket is in its directory. */
export function startPostgres(primary?: Server): Promise<Server> {
  return Server.start((port, directory) => {
    const prefix = withoutRoot(directory);
    const [data, passwordFile] = [join(directory, 'data'), join(directory, 'password')];
    writeFileSync(passwordFile, PASSWORD);
    const login = [`--pwfile=${passwordFile}`, '--auth=scram-sha-256'];
    const create =
      primary === undefined
        ? [postgresProgram('initdb'), '--encoding=UTF8', '--locale=C', ...login]
        : [postgresProgram('pg_basebackup'), '-h', HOST, '-p', String(primary.port), '-R', '--checkpoint=fast'];
    const [program, ...args] = [...prefix, ...create, '-D', data, '--username=app', '--no-sync'];
    execFileSync(program!, args, { cwd: directory, stdio: 'pipe', env: { ...process.env, PGPASSWORD: PASSWORD } });
    const address = ['-h', HOST, '-p', String(port), '-k', directory];
    const settings = ['-c', 'fsync=off', '-c', 'max_prepared_transactions=2'];
    return [...prefix, postgresProgram('postgres'), '-D', data, ...address, ...settings];
  });
}

/** In transaction mode, with only one connection to the server. */
export function startPgBouncer(server: Server): Promise<Server> {
  return Server.start((port, directory) => {
    const file = join(directory, 'pgbouncer.ini');
    const lines = [
      '[databases]',
      `postgres = host=${HOST} port=${server.port} user=app password=${PASSWORD}`,
      '[pgbouncer]',
      `listen_addr = ${HOST}`,
      `listen_port = ${port}`,
      'unix_socket_dir =',
      'auth_type = any',
      'pool_mode = transaction',
      'default_pool_size = 1',
      'server_login_retry = 1',
    ];
    writeFileSync(file, `${lines.join('\n')}\n`);
    return [...withoutRoot(directory), join(INSTALLED, 'debian/usr/sbin/pgbouncer'), file];
  });
}

/** `alsoAt`: an address at which nodes in network namespaces reach it. */
export function startRedis(alsoAt: readonly string[] = [], options: readonly string[] = []): Promise<Server> {
  return Server.start((port, directory) => [
    join(INSTALLED, 'debian/usr/bin/redis-server'),
    ...['--bind', HOST, ...alsoAt, '--port', String(port), '--requirepass', PASSWORD],
    ...['--dir', directory, '--save', '', '--appendonly', 'yes', '--appendfsync', 'no'],
    ...['--masterauth', PASSWORD, '--repl-diskless-sync-delay', '0', '--unixsocket', join(directory, 'socket')],
    ...options,
  ]);
}

export function startNats(): Promise<Server> {
  const program = join(INSTALLED, 'debian/usr/sbin/nats-server');
  return Server.start((port, directory) => [program, '-a', HOST, '-p', String(port), '-js', '-sd', directory]);
}

/** The first broker is also the controller, at `controllerPort`. */
export function startKafka(id: number, controllerPort: number): Promise<Server> {
  return Server.start((port, directory) => {
    const controller = `${HOST}:${controllerPort}`;
    const settings = {
      'process.roles': id === 1 ? 'broker,controller' : 'broker',
      'node.id': id,
      listeners: `SASL_PLAINTEXT://${HOST}:${port}${id === 1 ? `,CONTROLLER://${controller}` : ''}`,
      'inter.broker.listener.name': 'SASL_PLAINTEXT',
      'sasl.enabled.mechanisms': 'PLAIN',
      'sasl.mechanism.inter.broker.protocol': 'PLAIN',
      'listener.name.sasl_plaintext.plain.sasl.jaas.config': `org.apache.kafka.common.security.plain.PlainLoginModule required username="app" password="${PASSWORD}" user_app="${PASSWORD}";`,
      'listener.security.protocol.map': 'SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT',
      'controller.listener.names': 'CONTROLLER',
      'controller.quorum.voters': `1@${controller}`,
      // after a crash the broker may register again only when its former session has expired
      'broker.session.timeout.ms': 4_000,
      'broker.heartbeat.interval.ms': 500,
      // the broker exits after this time
      'initial.broker.registration.timeout.ms': SERVER_START_TIMEOUT_MS,
      'log.dirs': join(directory, 'data'),
      'log.cleaner.dedupe.buffer.size': 2 * 1024 * 1024,
      'auto.create.topics.enable': false,
      'transaction.state.log.replication.factor': 1,
      'transaction.state.log.min.isr': 1,
      'transaction.state.log.num.partitions': 1,
    };
    const file = join(directory, 'server.properties');
    writeFileSync(
      file,
      Object.entries(settings)
        .map(([name, value]) => `${name}=${value}\n`)
        .join(''),
    );
    const java = ['-Xmx512m', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-cp', join(INSTALLED, 'kafka/*')];
    const format = ['kafka.tools.StorageTool', 'format', '--cluster-id', 'aGFsb2QtdGVzdC1rYWZrYQ', '--config', file];
    execFileSync('java', [...java, ...format], { stdio: 'pipe' });
    return ['java', ...java, '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn', 'kafka.Kafka', file];
  });
}
