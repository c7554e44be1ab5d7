/** Reads the option `sockets`: the addresses to which clients may open a byte stream, by name. */
import { OptionError } from './options.js';

export interface ServiceAddress {
  readonly host: string;
  readonly port: number;
  readonly isTls: boolean;
  /** The authority that must have signed the service's certificate, instead of any that the system trusts. */
  readonly caFile: string | undefined;
}

const SOCKET = /^(\w[\w.-]{0,63})=(tls:\/\/)?(?:([\w.-]+)|\[([\da-f:.]+)\]):(\d{1,5})(?:\/?\?(.*))?$/i;

/** @throws OptionError */
export function readSockets(items: readonly string[]): ReadonlyMap<string, ServiceAddress> {
  const services = new Map<string, ServiceAddress>();
  for (const item of items) {
    const [, name, scheme, host, ipv6, digits, query] = SOCKET.exec(item) ?? [];
    const port = Number(digits);
    if (name === undefined || port < 1 || port > 65_535) {
      // a broker's URL, which someone may write here, can contain a password
      const shown = item.replace(/(?<=^[^=]*=|^[^=]*\/\/).*@/, '…@').replace(/\?.*/, '?…');
      throw new OptionError(
        'sockets',
        `socket: "${shown}" is not NAME=HOST:PORT or NAME=tls://HOST:PORT, such as stomp=127.0.0.1:61613; a name has letters, digits, _, . and -`,
      );
    }
    if (services.has(name)) throw new OptionError('sockets', `socket: the name ${name} is given twice`);
    const isTls = scheme !== undefined;
    const caFile = /^ca=([^&]+)$/.exec(query ?? '')?.[1];
    if (query !== undefined && (!isTls || caFile === undefined))
      throw new OptionError('sockets', `socket: the only parameter of ${name} is ca, as in tls://HOST:PORT?ca=FILE`);
    services.set(name, { host: host ?? ipv6!, port, isTls, caFile });
  }
  return services;
}
