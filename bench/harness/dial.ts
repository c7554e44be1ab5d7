/** Opens the load generator's connections, with or without TLS. */
import { connect, type OnReadOpts, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectTls, createSecureContext, type SecureContext } from 'node:tls';
import type { Endpoint } from '../peers/wires/wire.js';

let secureContext: SecureContext | undefined;

/** Every system gets a full handshake with the same key exchange and cipher. The certificate is the run's own, so it is not checked. */
export function clientTlsOptions(): ConnectionOptions {
  secureContext ??= createSecureContext({ ca: [], ecdhCurve: 'X25519', ciphers: 'TLS_AES_128_GCM_SHA256' });
  return { secureContext, rejectUnauthorized: false };
}

export function dial({ host, port, isSecure }: Endpoint, onread?: OnReadOpts): Socket {
  const options = { host, port, ...(onread && { onread }) };
  if (!isSecure) return connect({ ...options, noDelay: true });
  return connectTls({ ...options, ...clientTlsOptions() }).setNoDelay();
}
