/**
 * A node without secrets trusts its own machine, which is unsafe once a proxy runs there. An embedded node withholds that trust
 * from a proxy that it recognizes. A standalone node is documented as open, so it only warns.
 */
import { HalodError } from '../../../base/errors.js';
import { isLoopback, usesTokens } from '../../../config/complete.js';
import type { NodeOptions } from '../../../config/options.js';
import type { Authorizer } from './authorizer.js';
import { type ArrivedRequest, type ProxySign, proxySignOf } from './proxied.js';

const WARNINGS = {
  openPort:
    'this node trusts every client of its port, so a proxy in front of it may let visitors act as any user; ' +
    'set authenticate or --token-secret, and --cluster-secret',
  anonymous:
    'clients that come through a proxy are anonymous, because this node cannot check who they are, and a visitor who ' +
    'hides the proxy would be trusted; set authenticate or --token-secret',
  openNode:
    'a proxy seems to forward requests to this node, which authenticates no client, so every visitor can act as any user; ' +
    'set --api-key, --cluster-secret, and --token-secret, --token-jwks or --auth-url',
  openCluster:
    'through a proxy on this machine, a visitor may be able to join the cluster and read every channel; set --cluster-secret',
  openSockets:
    'every visitor of the proxy can open the sockets of --socket; guard them with tokens, authorize or --auth-url',
  noAddresses:
    'a proxy seems to forward requests without X-Forwarded-For, so its clients have no limits by address; ' +
    'make it set that header, and add it to --trust-proxy',
} as const;

type AppChecks = Pick<Authorizer, 'authenticates' | 'authorizes'>;

export class ProxyGuard {
  readonly #options: NodeOptions;
  readonly #isEmbedded: boolean;
  readonly #believesClients: boolean;
  readonly #believesNodes: boolean;
  readonly #hasOpenSockets: boolean;
  readonly #warn: (text: string) => void;
  readonly #warned = new Set<keyof typeof WARNINGS>();

  constructor(options: NodeOptions, app: AppChecks, isEmbedded: boolean, warn: (text: string) => void) {
    this.#options = options;
    this.#isEmbedded = isEmbedded;
    this.#believesClients = !usesTokens(options) && !app.authenticates;
    this.#believesNodes = options.clusterSecret.length === 0 && options.apiKey.length === 0 && !options.mutualTls;
    this.#hasOpenSockets = options.sockets.length > 0 && !usesTokens(options) && !app.authorizes;
    this.#warn = warn;
  }

  /** Some proxies leave no sign, so this does not wait for one. No proxy is set up for a port that the system picks. */
  warnOfOwnPort(): void {
    if (!this.#isEmbedded || this.#options.insecure || this.#options.port === 0) return;
    if (this.#believesClients) this.#warnOnce('openPort');
    else if (this.#believesNodes) this.#warnOnce('openCluster');
  }

  /** Warns of what a proxy exposes to this client, and returns whether the client must be anonymous. */
  screenClient(request: ArrivedRequest): boolean {
    if (this.#options.insecure) return false;
    // reading a socket's own address costs a system call and memory, which a secured node spares its remote clients
    const isSecured = !this.#believesClients && !this.#believesNodes && !this.#hasOpenSockets;
    if (isSecured && !isLoopback(request.socket.remoteAddress ?? '')) return false;
    const sign = proxySignOf(request);
    if (sign === 'none') return false;
    if (sign !== 'local') this.#warnOfExposure(sign);
    if (!this.#believesClients) return false;
    const isAnonymous = this.#isEmbedded && sign !== 'local';
    if (sign === 'local') this.#warnOnce('openNode');
    else if (isAnonymous) this.#warnOnce('anonymous');
    else this.#warn(WARNINGS.openNode);
    return isAnonymous;
  }

  /** @throws HalodError `forbidden` if the sender may not connect as a node */
  checkNode(request: ArrivedRequest): void {
    const { insecure, advertise } = this.#options;
    if (insecure || !this.#believesNodes) return;
    // nodes send `Upgrade`, whereas the usual configuration of nginx replaces the header with the word in lower case
    const sign = request.headers.connection === 'upgrade' ? 'evident' : proxySignOf(request);
    if (sign === 'none' || sign === 'local') return;
    const advertisesProxy = advertise !== '' && Number(new URL(advertise).port) !== request.socket.localPort;
    if (!this.#isEmbedded || advertisesProxy) return this.#warnOnce('openCluster');
    throw new HalodError('forbidden', 'nodes can only connect through a proxy with a cluster secret');
  }

  #warnOfExposure(sign: ProxySign): void {
    const refusesItsNodes = this.#isEmbedded && sign === 'declared';
    if (this.#believesNodes && !refusesItsNodes) this.#warnOnce('openCluster');
    if (this.#hasOpenSockets) this.#warnOnce('openSockets');
    if (sign === 'evident') this.#warnOnce('noAddresses');
  }

  #warnOnce(topic: keyof typeof WARNINGS): void {
    if (this.#warned.has(topic)) return;
    this.#warned.add(topic);
    this.#warn(WARNINGS[topic]);
  }
}
