/** Chooses the URL that a node gives to other nodes and to clients, and warns if they probably cannot use it. */
import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { isIP, isIPv6 } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { Networks } from '../../../config/networks.js';
import { DEFAULT_PORT, nodeUrlOf } from '../../../config/node-url.js';
import type { NodeOptions } from '../../../config/options.js';
import { bareAddress, fallbackWarning, hostInUrl, isWildcard, outsideAddresses } from '../../process/net/listen-url.js';

/** A host's DNS may list the first instance of a service only a moment after it has started. */
const SEED_WAIT_MS = 3_000;
const LOOKUP_INTERVAL_MS = 250;
const PRIVATE = new Networks(['private']);

type UrlOptions = Pick<NodeOptions, 'advertise' | 'relay' | 'seeds' | 'trustProxy'>;
type Warn = (text: string) => void;

/** The server listens on `host`. `listening` is its `listenUrl`, with the path of an embedded node, or '' if it has no port. */
export async function ownUrl(listening: string, host: string, options: UrlOptions, warn: Warn): Promise<string> {
  if (options.advertise !== '') return advertisedUrl(listening, options, warn);
  const warning = fallbackWarning(host);
  if (warning !== undefined) warn(warning);
  if (!isWildcard(host) || options.seeds.length === 0) return listening;
  if (host === '0.0.0.0') void warnOfIpv6Seeds(options.seeds, warn);
  const [first, ...others] = outsideAddresses(host);
  // clients may depend on a public address
  if (first === undefined || others.length === 0 || !PRIVATE.has(first)) return listening;
  // clients that are redirected may be in another private network than the seeds
  const alternatives = options.relay ? others : others.filter((address) => isIP(address) !== isIP(first));
  if (alternatives.length === 0) return listening;
  const seeds = await addressesOf(options.seeds);
  const sources = await Promise.all(seeds.map(sourceAddressFor));
  const source = sources.find((address) => address === first || others.includes(address));
  if (source !== undefined && alternatives.includes(source))
    return listening.replace(hostInUrl(first), hostInUrl(source));
  if (seeds.length === 0)
    warn(`no seed has an address yet, so this node uses ${listening}; if others cannot reach that, set --advertise`);
  return listening;
}

function advertisedUrl(listening: string, { advertise, relay, trustProxy }: UrlOptions, warn: Warn): string {
  const url = advertise.replace(/\/+$/, '');
  if (listening === '') return url;
  const [given, own] = [new URL(url), new URL(listening)];
  const isEmbedded = own.pathname !== '/';
  if (!isEmbedded) return url;
  // any other URL may lead to a proxy, which may add the path itself
  const isDirect = given.protocol === own.protocol && given.port === own.port;
  if (isDirect && !relay && trustProxy.length > 0)
    warn(`clients are redirected past your proxy to ${url}; if they cannot reach that, turn on --relay`);
  if (given.pathname !== '/') return url;
  if (isDirect) return url + own.pathname;
  warn(`--advertise lacks the path of this node; unless a proxy adds it, use ${url}${own.pathname}`);
  return url;
}

async function warnOfIpv6Seeds(seeds: readonly string[], warn: Warn): Promise<void> {
  const addresses = await addressesOf(seeds);
  if (addresses.length > 0 && addresses.every((address) => isIPv6(address)))
    warn('the seeds have only IPv6 addresses, but this node listens only on IPv4; use the host :: instead of 0.0.0.0');
}

/** The addresses that the seeds have within `SEED_WAIT_MS`, IPv4 first. */
async function addressesOf(seeds: readonly string[]): Promise<string[]> {
  const names = seeds.map((seed) => bareAddress(new URL(nodeUrlOf(seed)).hostname));
  const deadline = performance.now() + SEED_WAIT_MS;
  const timeout = pause(SEED_WAIT_MS, [], { ref: false });
  while (performance.now() < deadline) {
    const lookups = names.map((name) => Promise.race([lookup(name, { all: true }).catch(() => []), timeout]));
    const found = (await Promise.all(lookups)).flat();
    if (found.length > 0) return found.sort((a, b) => a.family - b.family).map(({ address }) => address);
    await pause(LOOKUP_INTERVAL_MS, undefined, { ref: false });
  }
  return [];
}

/** The address from which this machine would reach `target`; '' if it has no route. Connecting a UDP socket sends nothing. */
async function sourceAddressFor(target: string): Promise<string> {
  try {
    const socket = createSocket(isIPv6(target) ? 'udp6' : 'udp4');
    socket.connect(DEFAULT_PORT, target);
    return await once(socket, 'connect')
      .then(() => socket.address().address)
      .finally(() => socket.close());
  } catch {
    return '';
  }
}
