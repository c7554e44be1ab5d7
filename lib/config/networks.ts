/** IP addresses and networks as operators write them: `10.0.0.5`, `10.0.0.0/8`, `fd00::/8`, `loopback`, `private`. */
import { BlockList, isIP } from 'node:net';

const NAMED: Readonly<Record<string, readonly string[]>> = {
  loopback: ['127.0.0.0/8', '::1'],
  /** Networks that are not routed on the internet (RFC 1918, 3927, 4193, 6598). */
  private: [
    '10.0.0.0/8',
    '172.16.0.0/12',
    '192.168.0.0/16',
    '169.254.0.0/16',
    '100.64.0.0/10',
    'fc00::/7',
    'fe80::/10',
  ],
};

/** Maximum number of cached results. Most requests come from a few addresses, so the cache saves most searches. */
const CACHED_MAX = 4_096;

export class Networks {
  readonly #list = new BlockList();
  readonly #isEmpty: boolean;
  readonly #cached = new Map<string, boolean>();

  /** @throws Error if an item is not a network */
  constructor(networks: readonly string[]) {
    this.#isEmpty = networks.length === 0;
    for (const network of networks.flatMap((name) => (Object.hasOwn(NAMED, name) ? NAMED[name]! : name)))
      this.#add(network);
  }

  /** False if `address` is not an IP address. */
  has(address: string): boolean {
    if (this.#isEmpty) return false;
    const cached = this.#cached.get(address);
    if (cached !== undefined) return cached;
    const family = isIP(address);
    const found = family !== 0 && this.#list.check(address, family === 6 ? 'ipv6' : 'ipv4');
    if (this.#cached.size >= CACHED_MAX) this.#cached.clear();
    this.#cached.set(address, found);
    return found;
  }

  #add(text: string): void {
    const [address = '', prefix, ...rest] = text.split('/');
    const family = isIP(address);
    const prefixLengthMax = family === 6 ? 128 : 32;
    const isPrefixValid = prefix === undefined || (/^\d{1,3}$/.test(prefix) && Number(prefix) <= prefixLengthMax);
    if (family === 0 || rest.length > 0 || !isPrefixValid) throw new Error(`"${text}" is not an address or a network`);
    this.#list.addSubnet(address, Number(prefix ?? prefixLengthMax), family === 6 ? 'ipv6' : 'ipv4');
  }
}
