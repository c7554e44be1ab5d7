/** A connection to PostgreSQL. Each query is a transaction of its own and leaves no setting behind, so it passes through PgBouncer. */
import { Socket } from 'node:net';
import type pg from 'pg';
import { addressOf, type QueueAddress, type SourceUrl } from '../../config/source-url.js';
import { ANSWER_TIMEOUT_MS, parameterOf, TLS_PARAMETERS, tlsOptionsOf } from '../connection.js';

export type Row = readonly (string | null)[];

const PASSED_TO_PG = [
  'application_name',
  'fallback_application_name',
  'idle_in_transaction_session_timeout',
  'options',
  'sslnegotiation',
];
export const SCHEMA_PARAMETERS = ['schema', 'currentSchema', 'search_path'];
export const PARAMETERS = [
  ...['host', 'port', 'user', 'password', 'dbname', 'ssl', 'uselibpqcompat', 'target_session_attrs'],
  ...SCHEMA_PARAMETERS,
  ...PASSED_TO_PG,
  ...TLS_PARAMETERS,
];
/** The server must time out before this client does, because a session that waits for a lock does not notice a disconnect. */
const SET_TIMEOUTS = `set local lock_timeout = 2000; set local statement_timeout = ${ANSWER_TIMEOUT_MS - 2_000};`;
/** Reads all values as text, because an app in this process may have given `pg` parsers of its own. */
const AS_TEXT = { getTypeParser: () => (text: string) => text } as pg.CustomTypesConfig;

/** As in libpq, the parameters `host` and `port` may be lists, and replace the hosts before the path. */
export function addressesOf(url: SourceUrl): QueueAddress[] {
  const ports = parameterOf(url, 'port')?.split(',').map(Number);
  const given = parameterOf(url, 'host')
    ?.split(',')
    .map((host) => (host.startsWith('/') ? null : addressOf(host)) ?? { host, port: undefined });
  return (given ?? url.addresses).map(({ host, port }, i) => ({
    host,
    port: ports?.[i] ?? ports?.[0] ?? port ?? (given && url.addresses[0]!.port),
  }));
}

export class PostgresConnection {
  readonly #client: pg.Client;
  readonly #socket = new Socket();
  /** The first error, kept because later queries only fail with "not queryable". */
  #failure: Error | undefined;

  /** The connection is closed when `signal` is aborted. */
  static async open(
    library: typeof pg,
    url: SourceUrl,
    address: QueueAddress,
    signal: AbortSignal,
  ): Promise<PostgresConnection> {
    const open = async (ssl: pg.ClientConfig['ssl']): Promise<PostgresConnection> => {
      signal.throwIfAborted();
      const connection = new PostgresConnection(library, { ...configOf(url, address), ssl });
      signal.addEventListener('abort', () => connection.close());
      await connection.#client.connect();
      return connection;
    };
    // there is no TLS on a Unix socket
    if (address.host.startsWith('/')) return open(false);
    return open(sslOf(url)).catch((error: Error) => {
      if (!isTlsOptional(url) || !error.message.includes('does not support SSL')) throw error;
      return open(false);
    });
  }

  private constructor(library: typeof pg, config: pg.ClientConfig) {
    this.#client = new library.Client({ ...config, stream: () => this.#socket });
    this.#client.on('error', (error) => {
      this.#failure ??= error;
    });
    // an idle timeout on the socket, because `query_timeout` would limit the whole answer, however steadily it arrives
    const silent = new Error(`the server has not answered for ${ANSWER_TIMEOUT_MS / 1_000} s`);
    this.#socket.on('timeout', () => {
      this.#failure ??= silent;
      this.#socket.destroy();
    });
  }

  /** Takes no parameters, because only a query without them may have several statements. */
  async query(text: string): Promise<Row[]> {
    this.#socket.setTimeout(ANSWER_TIMEOUT_MS);
    try {
      const results = await this.#client.query({ text: SET_TIMEOUTS + text, rowMode: 'array', types: AS_TEXT });
      // with several statements `pg` returns a result for each, which its types do not say
      return (results as unknown as pg.QueryArrayResult[]).at(-1)!.rows;
    } catch (error) {
      // an error with a code (from the server or the system) names its cause; one from `pg` may only say that the connection has ended
      throw 'code' in (error as Error) ? error : (this.#failure ?? error);
    } finally {
      this.#socket.setTimeout(0);
    }
  }

  literal(text: string): string {
    return this.#client.escapeLiteral(text);
  }

  identifier(name: string): string {
    return this.#client.escapeIdentifier(name);
  }

  close(): void {
    this.#client.end().catch(() => undefined);
    // a server that is gone would never close its side
    setTimeout(() => this.#socket.destroy(), ANSWER_TIMEOUT_MS).unref();
  }
}

function configOf(url: SourceUrl, { host, port }: QueueAddress): pg.ClientConfig {
  return {
    application_name: 'halod',
    ...Object.fromEntries([...url.parameters].filter(([name]) => PASSED_TO_PG.includes(name))),
    host,
    port,
    user: parameterOf(url, 'user') ?? url.user,
    password: parameterOf(url, 'password') ?? (url.password || undefined),
    database: parameterOf(url, 'dbname') ?? url.path,
    connectionTimeoutMillis: ANSWER_TIMEOUT_MS,
  };
}

function isTlsOptional(url: SourceUrl): boolean {
  return ['allow', 'prefer'].includes(parameterOf(url, 'sslmode') ?? '');
}

/** Undefined leaves the choice to `PGSSLMODE`. As in `pg`, and unlike in libpq, `require` checks the certificate. */
function sslOf(url: SourceUrl): pg.ClientConfig['ssl'] {
  const mode = parameterOf(url, 'sslmode', 'ssl');
  if (['disable', 'false', '0'].includes(mode ?? '')) return false;
  if (parameterOf(url, 'ssl', ...TLS_PARAMETERS) === undefined && parameterOf(url, 'sslnegotiation') !== 'direct')
    return undefined;
  const isLenient = isTlsOptional(url) || (mode === 'require' && parameterOf(url, 'uselibpqcompat') === 'true');
  if (!isLenient) return tlsOptionsOf(url, mode);
  return tlsOptionsOf(url, parameterOf(url, 'sslrootcert') === undefined ? 'no-verify' : 'verify-ca');
}
