/** The URL at which others reach a server that listens on a host and a port. */
import { isIP } from 'node:net';
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';
import { isLoopback } from '../../../config/openness.js';

const IPV4_LINK_LOCAL = '169.254.';
const IPV6_LINK_LOCAL = 'fe80';

/** Puts brackets around an IPv6 address, and replaces `0.0.0.0` and `::` with an address that others can reach. */
export function listenUrl(host: string, port: number, hasTls: boolean): string {
  const bare = bareAddress(host);
  const reachable = isWildcard(bare) ? (outsideAddresses(bare)[0] ?? '127.0.0.1') : bare;
  return `http${hasTls ? 's' : ''}://${hostInUrl(reachable)}:${port}`;
}

export function hostInUrl(address: string): string {
  return address.includes(':') ? `[${address}]` : address;
}

/** The `host` for `server.listen`. Without one, Node listens on `::`, or on `0.0.0.0` if the machine has no IPv6. */
export function bindAddress(host: string): string | undefined {
  const bare = bareAddress(host);
  return bare === '::' ? undefined : bare;
}

/** Whether the host stands for all addresses of a machine. */
export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || bareAddress(host) === '::';
}

/** A host as sockets expect it: IPv6 addresses without brackets. */
export function bareAddress(host: string): string {
  return host.replace(/^\[|\]$/g, '');
}

/**
 * The addresses at which other machines may reach a server on this wildcard, IPv4 first. A link-local one is the last
 * resort, because a host may give the same one to all its containers.
 */
export function outsideAddresses(wildcard: string): string[] {
  const outside = listInterfaces()
    .addresses.filter(({ internal, family }) => !internal && (family === 'IPv4' || wildcard !== '0.0.0.0'))
    .sort((a, b) => isIP(a.address) - isIP(b.address))
    .map(({ address }) => address)
    .filter((address) => !address.startsWith(IPV6_LINK_LOCAL));
  const routable = outside.filter((address) => !address.startsWith(IPV4_LINK_LOCAL));
  return routable.length > 0 ? routable : outside;
}

/** Whether the host is an IP address that no interface of this machine has. False if the interfaces cannot be listed. */
export function isForeignAddress(host: string): boolean {
  const bare = bareAddress(host);
  if (isIP(bare) === 0 || isWildcard(bare) || isLoopback(bare)) return false;
  const { addresses, error } = listInterfaces();
  return error === undefined && !addresses.some(({ address }) => address === bare);
}

/** A warning if `listenUrl` falls back to 127.0.0.1 for this host because the interfaces cannot be listed. */
export function fallbackWarning(host: string): string | undefined {
  const error = isWildcard(host) ? listInterfaces().error : undefined;
  if (error === undefined) return undefined;
  return `could not list the network interfaces (${error.message}), so this node gives 127.0.0.1 as its address; if other machines must reach it, set --advertise`;
}

/** A sandbox may forbid this, and a node must still run there. */
function listInterfaces(): { readonly addresses: NetworkInterfaceInfo[]; readonly error?: Error } {
  try {
    return { addresses: Object.values(networkInterfaces()).flatMap((ofInterface) => ofInterface ?? []) };
  } catch (error) {
    return { addresses: [], error: error as Error };
  }
}
