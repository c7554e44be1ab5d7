/**
 * The ports of a node: one for clients, apps and other nodes, and with `--admin-port` another one for operators. Calls for
 * operators are then only served there.
 */
import type { Duplex } from 'node:stream';
import type { ConnectionOptions } from 'node:tls';
import { type NodeOptions, OptionError } from '../../../config/options.js';
import type { WaitingLine } from '../../../core/clients/session/waiting-line.js';
import type { PeerLinks } from '../../peers/links/peer-links.js';
import { isWildcard } from '../../process/net/listen-url.js';
import type { Stats } from '../../process/stats.js';
import { Certificate } from '../../process/tls/certificate.js';
import type { SocketGateway } from '../sockets/gateway.js';
import { DEFAULT_PATH, type Embedding } from './embedding.js';
import { createWebSocketServer, type ServerContext } from './endpoint.js';
import { HttpListener, REQUEST_TIMEOUTS } from './http-listener.js';
import { ownUrl } from './own-url.js';
import { ServerMount } from './server-mount.js';

export class Listeners {
  readonly certificate: Certificate;
  readonly #options: NodeOptions;
  readonly #warn: (text: string) => void;
  readonly #public: HttpListener | ServerMount;
  readonly #admin: HttpListener | null;
  #adminUrl = '';
  #gateway: SocketGateway | null = null;

  constructor(options: NodeOptions, embedding: Embedding, stats: Stats, warn: (text: string) => void) {
    this.#options = options;
    this.#warn = warn;
    this.certificate = new Certificate(options, warn);
    const { server, path = DEFAULT_PATH } = embedding;
    const timeouts = { ...REQUEST_TIMEOUTS, idleMs: options.idleTimeoutMs };
    this.#public = server === undefined ? new HttpListener(stats, timeouts) : new ServerMount(server, path, stats);
    // connections of operators do not count in the metrics, so this listener has its own counter
    this.#admin = options.adminPort === null ? null : new HttpListener({ sockets: 0, tlsHandshakes: 0 }, timeouts);
  }

  /** URL for operators; '' without `--admin-port`. */
  get adminUrl(): string {
    return this.#adminUrl;
  }

  /** The connections that wait at the port for clients. */
  get newcomers(): Pick<WaitingLine<unknown>, 'perSecond' | 'isCrowded'> {
    return this.#public.endpoint.newcomers.line;
  }

  /** Serves the tunnels to TCP services; null without `--socket`. */
  get sockets(): SocketGateway | null {
    return this.#gateway;
  }

  /** Resolves with the URL for clients and other nodes. Rejects if a port is taken. */
  async listen(): Promise<string> {
    const { host, port, advertise, adminHost, adminPort, tlsCert } = this.#options;
    await this.certificate.open();
    const tls = tlsCert === '' ? null : this.certificate;
    const url = await this.#public.listen(host, port, tls);
    if (this.#admin !== null) this.#adminUrl = await this.#admin.listen(adminHost, adminPort!, tls);
    if (url === '' && advertise === '')
      throw new OptionError('advertise', 'advertise: the server has no port, so you must set the URL of the node');
    return ownUrl(url, this.#public instanceof ServerMount ? this.#public.host : host, this.#options, this.#warn);
  }

  /** @throws Error if files that are to be served cannot be read */
  async prepare(context: ServerContext, links: Pick<PeerLinks, 'accept'>): Promise<void> {
    this.certificate.setUrl(context.url);
    if (isWildcard(new URL(context.url).hostname))
      this.#warn(`no other machine can connect to ${context.url}; set --advertise to an address of this machine`);
    if (this.#options.sockets.length > 0) {
      const { SocketGateway } = await import('../sockets/gateway.js');
      const tls = (): ConnectionOptions => this.certificate.clientOptions;
      this.#gateway = await SocketGateway.create(context, {
        createServer: createWebSocketServer,
        tls,
        warn: this.#warn,
      });
    }
    if (this.#options.centrifugo) {
      const { CENTRIFUGO_PROTOCOL } = await import('../protocols/centrifugo/protocol.js');
      for (const { endpoint } of this.#all) endpoint.addProtocol(CENTRIFUGO_PROTOCOL);
    }
    await this.#public.endpoint.prepare(context, links, this.#admin === null ? 'all' : 'public', this.#gateway);
    await this.#admin?.endpoint.prepare(context, links, 'all');
  }

  serve(): void {
    for (const { endpoint } of this.#all) endpoint.serve();
  }

  acceptSocket(socket: Duplex): void {
    this.#public.acceptSocket(socket);
  }

  closeAfterAnswers(): void {
    for (const { endpoint } of this.#all) endpoint.lastAnswers.closeAfterAnswers();
  }

  /** Accepts no more connections. Resolves when the requests that have arrived are answered. */
  async finishRequests(): Promise<void> {
    this.closeAfterAnswers();
    this.#gateway?.stop();
    // first read the requests that have just arrived, because connections that look idle are closed with the port
    await new Promise((resolve) => setImmediate(resolve));
    await Promise.all(this.#all.map((listener) => listener.stopAccepting()));
    await Promise.all(this.#all.map(({ endpoint }) => endpoint.lastAnswers.allSent()));
  }

  /** Call it before a stop that the app has not asked for. See `ServerMount.keepPath`. */
  keepPath(): void {
    if (this.#public instanceof ServerMount) this.#public.keepPath();
  }

  async close(): Promise<void> {
    this.certificate.close();
    this.#gateway?.stop();
    await Promise.all([this.#public.close(), this.#admin?.close()]);
  }

  get #all(): readonly (HttpListener | ServerMount)[] {
    return this.#admin === null ? [this.#public] : [this.#public, this.#admin];
  }

  destroySockets(): void {
    for (const listener of this.#all) listener.destroySockets();
  }
}
