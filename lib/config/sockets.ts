/** Reads the option `sockets`: the addresses to which clients may open a byte stream, by name. */
import { OptionError } from './options.js';

export interface ServiceAddress {
  readonly host: string;
  readonly port: number;
}

const SOCKET = /^(\w[\w.-]{0,63})=(?:([\w.-]+)|\[([\da-f:.]+)\]):(\d{1,5})$/i;

/** @throws OptionError */
export function readSockets(items: readonly string[]): ReadonlyMap<string, ServiceAddress> {
  const services = new Map<string, ServiceAddress>();
  for (const item of items) {
    const [, name, host, ipv6, digits] = SOCKET.exec(item) ?? [];
    const port = Number(digits);
    if (name === undefined || port < 1 || port > 65_535) {
      // a broker's URL, which someone may write here, can contain a password
      const shown = item.replace(/(?<=^[^=]*=|^[^=]*\/\/).*@/, '…@');
      throw new OptionError(
        'sockets',
        `socket: "${shown}" is not NAME=HOST:PORT, such as stomp=127.0.0.1:61613; a name has letters, digits, _, . and -`,
      );
    }
    if (services.has(name)) throw new OptionError('sockets', `socket: the name ${name} is given twice`);
    services.set(name, { host: host ?? ipv6!, port });
  }
  return services;
}
