/** Starts PostgreSQL, Redis, Kafka and NATS on free ports of the loopback interface. `install` in this folder provides them. */
import { execFileSync } from 'node:child_process';
import { chownSync, existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { RunningProcess } from '../../lib/cli/processes.js';
import { freePort, killTree, removeDirectory, startServer, temporaryDirectory } from '../harness/servers.js';

const INSTALLED = fileURLToPath(new URL('../../../bench/sources/node_modules/', import.meta.url));
const POSTGRES = '/usr/lib/postgresql';
const HOST = '127.0.0.1';
/** PostgreSQL does not run as root. */
const NOBODY = 65_534;

export const NODE_22 = join(INSTALLED, 'node/bin/node');
export const ARE_INSTALLED = existsSync(NODE_22);
export const HOW_TO_INSTALL = 'run bench/sources/install as root on Debian';
export const PASSWORD = 'open/sesame';

export class Server {
  readonly port: number;
  readonly #command: readonly string[];
  readonly #directory: string;
  #process: RunningProcess | null = null;

  /** `prepare` writes the server's files, and returns its command. */
  static async start(prepare: (port: number, directory: string) => Promise<string[]> | string[]): Promise<Server> {
    if (!ARE_INSTALLED) throw new Error(`the servers are missing: ${HOW_TO_INSTALL}`);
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

  /** After `kill`, it starts with its data. */
  async start(): Promise<void> {
    this.#process = await startServer(this.#command, this.port);
  }

  async kill(): Promise<void> {
    if (this.#process === null) return;
    killTree(this.#process);
    await this.#process.exited;
  }

  async close(): Promise<void> {
    await this.kill();
    removeDirectory(this.#directory);
  }
}

export function startPostgres(): Promise<Server> {
  return Server.start((port, directory) => {
    const programs = join(POSTGRES, readdirSync(POSTGRES).sort().at(-1)!, 'bin');
    const isRoot = process.getuid!() === 0;
    if (isRoot) chownSync(directory, NOBODY, NOBODY);
    const prefix = isRoot ? ['setpriv', `--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups'] : [];
    const [data, passwordFile] = [join(directory, 'data'), join(directory, 'password')];
    writeFileSync(passwordFile, PASSWORD);
    const login = ['--username=app', `--pwfile=${passwordFile}`, '--auth=scram-sha-256'];
    const [program, ...args] = [
      ...prefix,
      join(programs, 'initdb'),
      data,
      '--no-sync',
      '--encoding=UTF8',
      '--locale=C',
      ...login,
    ];
    execFileSync(program!, args, { cwd: directory, stdio: 'pipe' });
    const settings = ['-c', 'fsync=off', '-c', 'max_prepared_transactions=2'];
    return [...prefix, join(programs, 'postgres'), '-D', data, '-h', HOST, '-p', String(port), '-k', '', ...settings];
  });
}

/** `alsoAt`: an address at which nodes in network namespaces reach it. */
export function startRedis(alsoAt: readonly string[] = []): Promise<Server> {
  return Server.start((port, directory) => [
    join(INSTALLED, 'debian/usr/bin/redis-server'),
    ...['--bind', HOST, ...alsoAt, '--port', String(port), '--requirepass', PASSWORD],
    ...['--dir', directory, '--save', '', '--appendonly', 'yes', '--appendfsync', 'no'],
  ]);
}

export function startNats(): Promise<Server> {
  const program = join(INSTALLED, 'debian/usr/sbin/nats-server');
  return Server.start((port, directory) => [program, '-a', HOST, '-p', String(port), '-js', '-sd', directory]);
}

/** One broker, which is its own controller. */
export function startKafka(): Promise<Server> {
  return Server.start(async (port, directory) => {
    const controller = `${HOST}:${await freePort()}`;
    const settings = {
      'process.roles': 'broker,controller',
      'node.id': 1,
      listeners: `SASL_PLAINTEXT://${HOST}:${port},CONTROLLER://${controller}`,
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
