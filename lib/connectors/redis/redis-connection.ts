/** Connects to the Redis server that has a stream, and checks that this server is up to date. */
import { isIP } from 'node:net';
import type { QueueAddress, SourceUrl } from '../../config/source-url.js';
import { checkVersions } from '../../libraries/versions.js';
import { explainMissing, libraryError } from '../client-library.js';
import {
  ANSWER_TIMEOUT_MS,
  checkParameters,
  parameterOf,
  QueueServers,
  type QueueSettings,
  TLS_PARAMETERS,
  tlsOptionsOf,
} from '../connection.js';

type RedisLibrary = typeof import('redis');

/** `unchecked`: the server does not say whether it is a replica, or whether it still has its primary. */
export type RedisRole = 'primary' | 'replica' | 'unchecked';

const PACKAGE_RANGE = 'redis@6';
const PARAMETERS = ['db', 'user', 'username', 'password'];
/** The error with which a node of a Redis Cluster names the node that has the key. */
const MOVED = /^MOVED \d+ (.*):(\d+)$/;

export function databaseOf(url: SourceUrl): number {
  return Number(url.path || (parameterOf(url, 'db') ?? 0));
}

/** Returns a function that connects. The connection is closed when its signal is aborted. */
export async function redisConnector(
  stream: string,
  settings: QueueSettings,
): Promise<(signal: AbortSignal) => Promise<RedisConnection>> {
  const { url, warn } = settings;
  const library = await import(/* webpackIgnore: true */ 'redis').catch(explainMissing('Redis', PACKAGE_RANGE));
  if (library.RESP_TYPES === undefined)
    throw libraryError('Redis', PACKAGE_RANGE, 'needs the package redis 5.1 or later');
  checkVersions('redis');
  checkParameters(settings, url.isSecure ? [...PARAMETERS, ...TLS_PARAMETERS] : PARAMETERS);
  if (Number(parameterOf(url, 'db') ?? databaseOf(url)) !== databaseOf(url))
    warn('the parameter db of the URL is ignored, because its path names another database');
  const servers = new QueueServers(url.addresses);
  const open = async (address: QueueAddress, signal: AbortSignal, isRedirected = false): Promise<RedisConnection> => {
    const connection = new RedisConnection(library, url, address);
    signal.addEventListener('abort', () => connection.close());
    try {
      await connection.open(stream);
      return connection;
    } catch (error) {
      connection.close();
      const [, host, port] = MOVED.exec((error as Error).message) ?? [];
      if (port === undefined || isRedirected || signal.aborted) throw error;
      return open({ host: host || address.host, port: Number(port) }, signal, true);
    }
  };
  return (signal) => servers.connect(signal, (address) => open(address, signal));
}

export class RedisConnection {
  readonly #client;
  readonly #asBytes;
  /** The first error, kept because later commands only fail with "the client is closed". */
  #failure: unknown;

  constructor({ createClient, RESP_TYPES }: RedisLibrary, url: SourceUrl, { host, port }: QueueAddress) {
    const limits = { reconnectStrategy: false, connectTimeout: ANSWER_TIMEOUT_MS, socketTimeout: ANSWER_TIMEOUT_MS };
    // Node sends no server name (SNI) unless it is given one
    const tls = url.isSecure && { tls: true, ...tlsOptionsOf(url), servername: isIP(host) === 0 ? host : undefined };
    const endpoint = host.startsWith('/') ? { path: host } : { host: host || 'localhost', port, ...tls };
    const username = url.user || parameterOf(url, 'username', 'user');
    const password = url.password || parameterOf(url, 'password');
    this.#client = createClient({
      RESP: 2,
      socket: { ...limits, ...endpoint } as object,
      database: databaseOf(url),
      ...(username && { username }),
      ...(password && { password }),
    });
    this.#asBytes = { typeMapping: { [RESP_TYPES.BLOB_STRING]: Buffer } };
    this.#client.on('error', (error) => {
      this.#failure ??= error;
    });
  }

  /** @throws Error if this server cannot deliver the stream */
  async open(stream: string): Promise<void> {
    await this.#client.connect();
    await this.role(); // throws for a Sentinel, or for a replica without its primary
    // this empty read fails without permission, or with MOVED if another node of a Redis Cluster has the stream
    await this.send(['XRANGE', stream, '0', '0-0']);
  }

  send<T>(command: string[]): Promise<T> {
    return this.#failure === undefined ? this.#client.sendCommand<T>(command) : Promise.reject(this.#failure);
  }

  sendForBytes<T>(command: string[]): Promise<T> {
    return this.#client.sendCommand<T>(command, this.#asBytes);
  }

  /** @throws Error if the server is a Sentinel, or a replica that has lost its primary */
  async role(): Promise<RedisRole> {
    const askOrEmpty = (...command: string[]): Promise<unknown[]> =>
      this.send<unknown[]>(command).catch((error: unknown) => {
        if (!this.#client.isReady) throw error;
        return [];
      });
    // HELLO needs no permission, but says nothing about a replica's link to its primary
    const hello = await askOrEmpty('HELLO', '2');
    const helloField = (name: string): unknown => (hello.includes(name) ? hello[hello.indexOf(name) + 1] : undefined);
    if (helloField('mode') === 'sentinel')
      throw new Error('the server is a Sentinel; list the primary and its replicas in the URL instead');
    if (helloField('role') === 'master') return 'primary';
    const [role, , , link] = await askOrEmpty('ROLE');
    if (role !== 'slave') return role === 'master' ? 'primary' : 'unchecked';
    if (link === 'connected') return 'replica';
    throw new Error('the server is a replica that has lost its primary, so it gets no entries; use the primary');
  }

  close(): void {
    if (this.#client.isOpen) this.#client.destroy();
  }
}
