/** What the connections to all queues (PostgreSQL, Redis, Kafka) share: URL parameters, TLS, and the choice of a server. */
import { readFileSync } from 'node:fs';
import type { ConnectionOptions } from 'node:tls';
import { suggestion } from '../base/nearest.js';
import type { QueueAddress, SourceUrl } from '../config/source-url.js';

export interface QueueSettings {
  readonly url: SourceUrl;
  readonly channel: string;
  readonly messageSize: number;
  /** The names of the cluster and the source, under which the queue keeps the position. */
  readonly cluster: string;
  readonly source: string;
  readonly start: 'beginning' | 'now' | undefined;
  /** Whether a restart would publish all entries again, unless the queue keeps the position. */
  readonly needsStore: boolean;
  readonly deleteAfterMs: number | undefined;
  /** The names of this cluster's sources that read the same table, including this one. */
  readonly siblings: readonly string[];
  warn(text: string): void;
}

/** If a server is silent for this long, the source reconnects. */
export const ANSWER_TIMEOUT_MS = 10_000;

/** The parameters that name TLS files: first as in libpq, then as in redis-py. */
const TLS_FILES = {
  ca: ['sslrootcert', 'ssl_ca_certs'],
  cert: ['sslcert', 'ssl_certfile'],
  key: ['sslkey', 'ssl_keyfile'],
} as const;
export const TLS_PARAMETERS = ['sslmode', 'sslpassword', 'ssl_cert_reqs', ...Object.values(TLS_FILES).flat()];
const TLS_MODES = ['disable', 'allow', 'prefer', 'no-verify', 'require', 'verify-ca', 'verify-full'];

/** The value of the first of these parameters that has one. */
export function parameterOf({ parameters }: SourceUrl, ...names: readonly string[]): string | undefined {
  return names.map((name) => parameters.get(name)).find(Boolean);
}

export function checkParameters({ url, warn }: QueueSettings, known: readonly string[]): void {
  for (const name of url.parameters.keys()) {
    if (known.includes(name)) continue;
    const isOfTls = /^(ssl|tls)/.test(name) && !known.includes('sslmode');
    const advice = isOfTls ? '; only rediss:// and kafkas:// use TLS' : suggestion(name, known);
    warn(`the parameter ${name} of the URL is ignored${advice}`);
  }
  const mode = parameterOf(url, 'sslmode');
  if (mode !== undefined && known.includes('sslmode') && !TLS_MODES.includes(mode))
    warn(`the sslmode of the URL is unknown, and is taken as verify-full${suggestion(mode, TLS_MODES)}`);
}

/** The files are read for each connection, because certificates are renewed. @throws Error if one cannot be read */
export function tlsOptionsOf(url: SourceUrl, mode = parameterOf(url, 'sslmode')): ConnectionOptions {
  const options: ConnectionOptions = { passphrase: parameterOf(url, 'sslpassword') };
  for (const part of ['ca', 'cert', 'key'] as const) {
    const file = parameterOf(url, ...TLS_FILES[part]);
    try {
      // as in libpq, `system` stands for the default authorities
      if (file !== undefined && file !== 'system') options[part] = readFileSync(file);
    } catch (cause) {
      throw new Error(`cannot read the ${TLS_FILES[part][0]} of the URL`, { cause });
    }
  }
  if (mode === 'no-verify' || /^(cert_)?none$/i.test(parameterOf(url, 'ssl_cert_reqs') ?? ''))
    options.rejectUnauthorized = false;
  // a public CA signs for anyone, so the host name check is only skipped with a private CA
  if (mode === 'verify-ca' && options.ca !== undefined) options.checkServerIdentity = () => undefined;
  return options;
}

/** The servers of a URL. The one that worked last is tried first. */
export class QueueServers {
  #addresses: readonly QueueAddress[];

  constructor(addresses: readonly QueueAddress[]) {
    this.#addresses = addresses;
  }

  /** Returns the first connection that `open` can make. @throws Error with the failure of each server */
  async connect<T>(signal: AbortSignal, open: (address: QueueAddress) => Promise<T>): Promise<T> {
    const failures: string[] = [];
    for (const address of this.#addresses) {
      signal.throwIfAborted();
      try {
        const connection = await open(address);
        this.#addresses = [address, ...this.#addresses.filter((other) => other !== address)];
        return connection;
      } catch (error) {
        if (this.#addresses.length === 1) throw error;
        const { message, code } = error as NodeJS.ErrnoException;
        failures.push(`${address.host}:${address.port ?? ''}: ${message || code}`);
      }
    }
    throw new Error(failures.join('; '));
  }
}
