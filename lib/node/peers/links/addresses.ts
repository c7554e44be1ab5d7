/** Resolves seeds and URLs of nodes to addresses. A DNS name yields all its current addresses. */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { nodeUrlOf } from '../../../config/node-url.js';
import { PEER_PATH } from '../../../wire/peer/handshake.js';
import { bareAddress } from '../../process/net/listen-url.js';

const ADDRESSES_PER_NAME_MAX = 64;

export interface Address {
  /** The URL for `new WebSocket`. It keeps the name, for the Host header and for TLS. */
  readonly url: string;
  /** The IP address to connect to; undefined to let the system resolve the host in `url`. */
  readonly ip: string | undefined;
  /** Names the address in the log, and identifies it among the addresses of a seed. */
  readonly label: string;
}

export function peerUrlOf(nodeUrl: string): string {
  return nodeUrl.replace(/^http/i, 'ws').replace(/\/+$/, '') + PEER_PATH;
}

/** @throws Error if the name cannot be resolved */
export async function resolveAddresses(seed: string): Promise<Address[]> {
  const nodeUrl = nodeUrlOf(seed);
  const url = new URL(nodeUrl);
  const host = bareAddress(url.hostname);
  const port = url.port || (url.protocol === 'https:' ? '443' : '80');
  const peerUrl = peerUrlOf(nodeUrl);
  if (isIP(host) !== 0) return [{ url: peerUrl, ip: undefined, label: `${host} ${port}` }];
  const found = await lookup(host, { all: true });
  const ips = [...new Set(found.map((each) => each.address))].slice(0, ADDRESSES_PER_NAME_MAX);
  return ips.map((ip) => ({ url: peerUrl, ip, label: `${ip} ${port}` }));
}
