/**
 * Accepts TLS connections for an HTTP server, which gets them after the handshake. If there are too many connections in a
 * handshake, the oldest is closed.
 */
import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type TLSSocket } from 'node:tls';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { waiterOf } from '../net/client-address.js';
import type { NewConnections } from '../net/new-connections.js';
import type { Stats } from '../stats.js';
import type { Certificate } from './certificate.js';
import { verificationProblemOf } from './trust.js';

/** The largest TLS record. A connection that sends more while it waits is no longer read. */
const HELLO_BYTES_MAX = 16 * 1024;

export interface TerminatorPorts {
  readonly stats: Pick<Stats, 'tlsHandshakes'>;
  readonly newcomers: Pick<NewConnections, 'add'>;
  /** Counts the connections that wait, and closes the oldest if descriptors run short. */
  readonly sockets: { add(socket: Socket): void; delete(socket: Socket): void };
  onSecure(socket: TLSSocket): void;
}

export class TlsTerminator {
  readonly server: Server;
  readonly #certificate: Certificate;
  readonly #stats: Pick<Stats, 'tlsHandshakes'>;
  /** Connections in a handshake, the oldest first. */
  readonly #handshakes = new Map<string, Socket>();

  constructor(certificate: Certificate, { stats, newcomers, sockets, onSecure }: TerminatorPorts) {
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
    this.server = createServer({ noDelay: true }, (socket) => {
      const putBack = readAhead(socket);
      sockets.add(socket);
      newcomers.add(socket, waiterOf(socket), () => {
        sockets.delete(socket);
        putBack();
        tls.emit('connection', socket);
        this.#count();
      });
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
    for (const socket of this.#handshakes.values()) socket.destroy();
  }

  #count(): void {
    this.#stats.tlsHandshakes = this.#handshakes.size;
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

/** Reads from a waiting connection, because only that shows whether its client has left. Returns a function that undoes it. */
function readAhead(socket: Socket): () => void {
  const chunks: Buffer[] = [];
  let bytes = 0;
  const onData = (chunk: Buffer): void => {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes > HELLO_BYTES_MAX) socket.pause();
  };
  socket.on('data', onData).on('error', ignore);
  return () => {
    socket.pause().off('data', onData).off('error', ignore);
    for (const chunk of chunks.splice(0).reverse()) socket.unshift(chunk);
  };
}

/** An error destroys the socket, which is all that a waiting connection needs. */
function ignore(): void {}

/** The same name for a TCP connection and for the TLS connection on top of it, which are different sockets in Node.js. */
function connectionName({ remoteAddress, remotePort, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localPort}`;
}
