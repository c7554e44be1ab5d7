/**
 * Checks whether a node with the same files would accept this node's certificate. Node.js verifies chains and purposes
 * only in a handshake, so the node makes one with itself, in memory.
 */
import { once } from 'node:events';
import stream from 'node:stream';
import { connect, createServer, type SecureContextOptions, type TLSSocket } from 'node:tls';
import { LIMITS } from '../../../base/limits.js';

/** Undefined if the certificate is accepted, or if the handshake gives no verdict. Host names are not checked. */
export async function whyUntrusted(files: SecureContextOptions, isMutual: boolean): Promise<string | undefined> {
  if (files.cert === undefined) return undefined;
  const problem = await shakeHands(files, isMutual).catch(() => undefined);
  return problem && `the certificate of --tls-cert ${problem}`;
}

/** Why `socket` has not accepted the certificate of the other side, which needs `usage`; undefined if it has. */
export function verificationProblemOf(socket: TLSSocket, usage: 'serverAuth' | 'clientAuth'): string | undefined {
  if (socket.authorized) return undefined;
  const code = String(socket.authorizationError);
  return code === 'INVALID_PURPOSE'
    ? `does not allow the key usage ${usage}`
    : `has no valid chain to a trusted authority (${code})`;
}

async function shakeHands(files: SecureContextOptions, isMutual: boolean): Promise<string | undefined> {
  const [near, far] = stream.duplexPair();
  const options = { ...files, rejectUnauthorized: false };
  const server = createServer({ ...options, requestCert: isMutual });
  const client = connect({ ...options, socket: near, checkServerIdentity: () => undefined });
  client.on('error', () => undefined);
  const signal = AbortSignal.timeout(LIMITS.handshakeMs);
  try {
    server.emit('connection', far);
    const [[accepted]] = await Promise.all([
      once(server, 'secureConnection', { signal }),
      once(client, 'secureConnect', { signal }),
    ]);
    accepted.on('error', () => undefined);
    const problemAsClient = isMutual ? verificationProblemOf(accepted, 'clientAuth') : undefined;
    return verificationProblemOf(client, 'serverAuth') ?? problemAsClient;
  } finally {
    client.destroy();
    far.destroy();
  }
}
