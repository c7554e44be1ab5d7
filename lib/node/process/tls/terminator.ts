/**
 * Accepts TLS connections for an HTTP server, which gets them after the handshake. If there are too many connections in a
 * handshake, the oldest is closed.
 */
import type { Socket } from 'node:net';
import { createServer, type Server, type TLSSocket } from 'node:tls';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { Certificate } from './certificate.js';
import { verificationProblemOf } from './trust.js';

export class TlsTerminator {
  readonly server: Server;
  readonly #certificate: Certificate;
  /** Connections in a handshake, the oldest first. */
  readonly #handshakes = new Map<string, Socket>();

  constructor(certificate: Certificate, onSecure: (socket: TLSSocket) => void) {
    this.#certificate = certificate;
    this.server = createServer({
      ...certificate.serverOptions,
      ALPNProtocols: ['http/1.1'],
      handshakeTimeout: LIMITS.handshakeMs,
      noDelay: true,
    });
    this.server.on('connection', (socket) => this.#onConnection(socket));
    this.server.on('secureConnection', (socket) => {
      this.#handshakes.delete(connectionName(socket));
      onSecure(socket);
    });
    this.server.on('tlsClientError', (_error, socket) => socket.destroy());
    certificate.onChange((options) => this.server.setSecureContext(options));
  }

  /** @throws HalodError `forbidden` if nodes must have a certificate, and the other side has shown no valid one */
  checkNodeCertificate(socket: Socket): void {
    if (this.#certificate.serverOptions.requestCert !== true || (socket as TLSSocket).authorized) return;
    const secure = socket as TLSSocket;
    if (secure.encrypted && secure.getPeerX509Certificate() !== undefined) {
      const problem = verificationProblemOf(secure, 'clientAuth');
      throw new HalodError('forbidden', `the certificate of the connecting node ${problem}`);
    }
    throw new HalodError(
      'forbidden',
      'other nodes must show a certificate signed by --tls-ca (--mutual-tls) (in createNode: tlsCa, mutualTls)',
    );
  }

  destroyHandshakes(): void {
    for (const socket of this.#handshakes.values()) socket.destroy();
  }

  #onConnection(socket: Socket): void {
    const name = connectionName(socket);
    this.#handshakes.set(name, socket);
    socket.once('close', () => {
      if (this.#handshakes.get(name) === socket) this.#handshakes.delete(name);
    });
    if (this.#handshakes.size <= LIMITS.tlsHandshakesMax) return;
    const [oldest] = this.#handshakes.values();
    oldest?.destroy();
  }
}

/** The same name for a TCP connection and for the TLS connection on top of it, which are different sockets in Node.js. */
function connectionName({ remoteAddress, remotePort, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localPort}`;
}
