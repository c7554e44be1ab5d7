/** Opens the load generator's connections, with or without TLS. */
import { connect, type OnReadOpts, type Socket } from 'node:net';
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls';
import type { Endpoint } from '../peers/wires/wire.js';

let secureContext: SecureContext | undefined;

/** Every system gets a full handshake with the same key exchange and cipher. The certificate is the run's own, so it is not checked. */
export function dial({ host, port, isSecure }: Endpoint, onread?: OnReadOpts): Socket {
  const options = { host, port, ...(onread && { onread }) };
  if (!isSecure) return connect({ ...options, noDelay: true });
  secureContext ??= createSecureContext({ ca: [], ecdhCurve: 'X25519', ciphers: 'TLS_AES_128_GCM_SHA256' });
  return connectTls({ ...options, secureContext, rejectUnauthorized: false }).setNoDelay();
}
