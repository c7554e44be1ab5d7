/**
 * Recognizes a proxy on the node's machine, which makes visitors look like local programs. A request without any sign of one
 * may still have passed a proxy, because a visitor chooses all bytes that a TCP forwarder sends.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { isIP, type Socket } from 'node:net';
import { isLoopback } from '../../../config/complete.js';

const PROXY_HEADERS = ['x-forwarded-for', 'x-forwarded-host', 'x-forwarded-proto', 'x-real-ip', 'forwarded', 'via'];
const HOST_AND_PORT = /^(?:https?:\/\/)?(?:\[([^\]]*)\]|([^:/]*))(?::(\d+))?/;

export interface ArrivedRequest {
  readonly headers: IncomingHttpHeaders;
  readonly httpVersion?: string;
  readonly socket: Pick<Socket, 'localAddress' | 'localPort' | 'remoteAddress'>;
}

/**
 * - `declared`: a proxy has added its headers.
 * - `evident`: a direct client does not send such a request.
 * - `local`: the client has asked for another port or name of this machine, as through an SSH tunnel or the proxy of a test.
 */
export type ProxySign = 'declared' | 'evident' | 'local' | 'none';

export function isProxied(headers: IncomingHttpHeaders): boolean {
  return PROXY_HEADERS.some((name) => headers[name] !== undefined);
}

export function proxySignOf({ headers, httpVersion, socket }: ArrivedRequest): ProxySign {
  if (isProxied(headers)) return 'declared';
  const { localAddress, localPort, remoteAddress } = socket;
  if (!isLoopback(remoteAddress ?? '') && remoteAddress !== localAddress) return 'none';
  // nginx replaces `Host`, but speaks HTTP/1.0 by default
  if (httpVersion === '1.0') return 'evident';
  // a browser reveals the address that it has asked for, even if a proxy replaces `Host`
  const page = headers['sec-fetch-site'] === 'same-origin' ? (headers.origin ?? headers.referer) : undefined;
  const asked = page?.startsWith('http') ? page : headers.host;
  if (asked === undefined) return 'none';
  const [, ipv6, name = ipv6!, port] = HOST_AND_PORT.exec(asked.toLowerCase())!;
  const isOwnPort = port === undefined ? localPort === 80 || localPort === 443 : Number(port) === localPort;
  if (!namesThisMachine(name, localAddress)) return isOwnPort && isIP(name) === 0 ? 'local' : 'evident';
  return isOwnPort || localPort === undefined ? 'none' : 'local';
}

function namesThisMachine(name: string, localAddress = ''): boolean {
  if (isLoopback(name) || name.endsWith('.localhost')) return true;
  return ['0.0.0.0', '::', localAddress.replace(/^::ffff:/, '')].includes(name);
}
