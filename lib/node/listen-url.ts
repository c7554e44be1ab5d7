/** The URL at which others reach a server that listens on a host and a port. */
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';

const IPV6_LINK_LOCAL = 'fe80';

/** Puts brackets around an IPv6 address, and replaces `0.0.0.0` and `::` with an address that others can reach. */
export function listenUrl(host: string, port: number, hasTls: boolean): string {
  const bare = bareAddress(host);
  const reachable = isWildcard(bare) ? outsideAddress(bare === '::') : bare;
  return `http${hasTls ? 's' : ''}://${reachable.includes(':') ? `[${reachable}]` : reachable}:${port}`;
}

/** Whether the host stands for all addresses of a machine. */
export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || bareAddress(host) === '::';
}

/** A host as sockets expect it: IPv6 addresses without brackets. */
export function bareAddress(host: string): string {
  return host.replace(/^\[|\]$/g, '');
}

/** An address at which other machines reach this one, preferably IPv4; 127.0.0.1 if there is none. */
function outsideAddress(allowsV6: boolean): string {
  const outside = listInterfaces().addresses.filter(
    ({ internal, address }) => !internal && !address.startsWith(IPV6_LINK_LOCAL),
  );
  const found = outside.find(({ family }) => family === 'IPv4') ?? (allowsV6 ? outside[0] : undefined);
  return found?.address ?? '127.0.0.1';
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
