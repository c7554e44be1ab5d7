/**
 * Accepts TLS connections for an HTTP server, which gets them after the handshake. If there are too many connections in a
 * handshake, the oldest is closed.
 */
import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type TLSSocket } from 'node:tls';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { connectionLimits, descriptorLimit } from '../net/descriptors.js';
import type { Stats } from '../stats.js';
import type { Certificate } from './certificate.js';
import { HandshakePacer } from './handshake-pacer.js';
import { verificationProblemOf } from './trust.js';

export class TlsTerminator {
  readonly server: Server;
  readonly #certificate: Certificate;
  readonly #stats: Pick<Stats, 'tlsHandshakes'>;
  readonly #pacer: HandshakePacer<Socket>;
  /** Connections in a handshake, the oldest first. */
  readonly #handshakes = new Map<string, Socket>();

  constructor(certificate: Certificate, stats: Pick<Stats, 'tlsHandshakes'>, onSecure: (socket: TLSSocket) => void) {
    this.#certificate = certificate;
    this.#stats = stats;
    const tls = createTlsServer({
      ...certificate.serverOptions,
      ALPNProtocols: ['http/1.1'],
      handshakeTimeout: LIMITS.handshakeMs,
    });
    tls.on('connection', (socket) => this.#onHandshakeBegun(socket));
    tls.on('secureConnection', (socket) => {
      this.#handshakes.delete(connectionName(socket));
      this.#count();
      onSecure(socket);
    });
    tls.on('tlsClientError', (_error, socket) => socket.destroy());
    certificate.onChange((options) => tls.setSecureContext(options));
    // waiting connections borrow the descriptors that are reserved for other nodes
    const { connections, clients } = connectionLimits(descriptorLimit());
    this.#pacer = new HandshakePacer((socket) => {
      if (!socket.destroyed) tls.emit('connection', socket.off('error', ignore));
      this.#count();
    }, connections - clients);
    this.server = createServer({ pauseOnConnect: true, noDelay: true }, (socket) => {
      this.#pacer.add(socket.on('error', ignore));
      this.#count();
    });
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
    for (const socket of [...this.#pacer.takeWaiting(), ...this.#handshakes.values()]) socket.destroy();
  }

  #count(): void {
    this.#stats.tlsHandshakes = this.#pacer.waitingCount + this.#handshakes.size;
  }

  #onHandshakeBegun(socket: Socket): void {
    const name = connectionName(socket);
    this.#handshakes.set(name, socket);
    socket.once('close', () => {
      if (this.#handshakes.get(name) === socket) this.#handshakes.delete(name);
      this.#count();
    });
    if (this.#handshakes.size <= LIMITS.tlsHandshakesMax) return;
    const [oldest] = this.#handshakes.values();
    oldest?.destroy();
  }
}

/** An error destroys the socket, which is all that a waiting connection needs. */
function ignore(): void {}

/** The same name for a TCP connection and for the TLS connection on top of it, which are different sockets in Node.js. */
function connectionName({ remoteAddress, remotePort, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localPort}`;
}
