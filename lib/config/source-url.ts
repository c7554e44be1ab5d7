/** Parses the URL of a source. The class `URL` cannot, because database and queue URLs may have several hosts, or none. */
import { unescape as unescapeText } from 'node:querystring';

export interface QueueAddress {
  /** Empty for the default. The path of a Unix socket begins with a slash. */
  readonly host: string;
  readonly port: number | undefined;
}

/** All parts are percent-decoded. */
export interface SourceUrl {
  /**
   * The option of the source that names what to read. It follows from the scheme, and so also identifies the kind of
   * source: `table` is PostgreSQL, `stream` is Redis, and `topic` is Kafka.
   */
  readonly key: 'table' | 'stream' | 'topic';
  /** Whether the scheme asks for TLS. */
  readonly isSecure: boolean;
  readonly user: string;
  readonly password: string;
  readonly addresses: readonly QueueAddress[];
  /** Without its first slash. */
  readonly path: string;
  readonly parameters: ReadonlyMap<string, string>;
}

const SCHEMES: readonly (readonly [scheme: RegExp, key: SourceUrl['key']])[] = [
  // JDBC puts a word before the scheme, and SQLAlchemy the name of its driver after it
  [/^(jdbc:)?postgres(ql)?(\+\w+)?$/, 'table'],
  [/^(rediss?|valkeys?|(redis\+)?unix|redis\+socket)$/, 'stream'],
  [/^kafkas?$/, 'topic'],
];
const SECURE_SCHEMES = ['rediss', 'valkeys', 'kafkas'];
/** `scheme://login@hosts/path?query` */
const PARTS = /^((?:jdbc:)?[\w+]+):(?:\/\/(?:([^/?#]*)@)?([^/?#]*))?([^?#]*)(?:\?([^#]*))?/i;
const ADDRESS = /^(?:\[([\da-f:.]+)\]|([^:[\]\s]*))(?::(\d*))?$/i;
const PORT_MAX = 65_535;

/** @throws Error that names the part at fault. It quotes nothing, because a stray character may put a password into any part. */
export function parseSourceUrl(url: unknown): SourceUrl {
  const text = typeof url === 'string' ? url.trim().replace(/[\t\n\r]/g, '') : '';
  const [, givenScheme = '', login = '', hosts = '', path = '', query = ''] = PARTS.exec(text) ?? [];
  const scheme = givenScheme.toLowerCase();
  const key = SCHEMES.find(([pattern]) => pattern.test(scheme))?.[1];
  if (key === undefined) throw new Error('url must be a postgres://, redis:// or kafka:// URL');
  const addresses = hosts.split(',').map(addressOf);
  if (!addresses.every((address) => address !== null))
    throw new Error(
      login === '' && text.includes('@')
        ? 'url has a password with /, ? or #, which must be percent-encoded'
        : `url must have its host as NAME, NAME:PORT or [IPv6]:PORT, with a port up to ${PORT_MAX}, and commas between several`,
    );
  const [user = '', ...password] = login.split(':');
  const isUnixSocket = key === 'stream' && /unix|socket/.test(scheme);
  const parameters = new Map(new URLSearchParams(query));
  const parsed = {
    key,
    isSecure: SECURE_SCHEMES.includes(scheme),
    user: percentDecoded(user),
    password: percentDecoded(password.join(':')),
    addresses: isUnixSocket ? [{ host: percentDecoded(path), port: undefined }] : addresses,
    path: isUnixSocket ? '' : percentDecoded(path.replace(/^\//, '')),
    parameters,
  };
  if (key === 'stream' && !/^\d*$/.test(parsed.path || (parameters.get('db') ?? '')))
    throw new Error('url must have the number of a database as its path, or as its parameter db');
  if (key === 'table' && !/^[\d,]*$/.test(parameters.get('port') ?? ''))
    throw new Error('url must have a number as its parameter port');
  return parsed;
}

export function addressOf(text: string): QueueAddress | null {
  const [match, ipv6, name, port] = ADDRESS.exec(text.trim()) ?? [];
  if (match === undefined || Number(port) > PORT_MAX || (name === '' && port)) return null;
  return { host: ipv6 ?? percentDecoded(name!), port: port ? Number(port) : undefined };
}

/** A `%` that does not begin a valid escape is kept, and so is the whole text if its escapes are not UTF-8. */
function percentDecoded(text: string): string {
  const result = unescapeText(text);
  return result.includes('\ufffd') ? text : result;
}
