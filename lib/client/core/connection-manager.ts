/**
 * Decides which connections the client has: follows redirects, backs off, and moves to another node by opening the new connection
 * before it closes the old one. There are at most two at a time: `main` and, during a move, `next`.
 */

import { lacksCluster } from '../../base/error-texts.js';
import { CLOSE, CLOSED_ABNORMALLY, type ErrorBody } from '../../base/errors.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { ServerMessageOf } from '../../wire/messages.js';
import type { BaseCore } from './base-core.js';
import { type Connection, type ConnectionTarget, reactionToClose } from './connection.js';
import { CLIENT_LIMITS, NEVER } from './limits.js';
import { NodeSelector } from './node-selector.js';
import type { ClientCoreOptions, ClientPorts, ClientState } from './ports.js';

/** The client's core, as its `ConnectionManager` sees it. */
export interface ManagedCore extends BaseCore {
  /** The node has answered `connected`. Resume all subscriptions on this connection. */
  onReady(c: Connection, user: string): void;
  /** From now on publishes and queries use this connection. */
  onMainConnection(c: Connection): void;
}

/** A move to another connection. It begins at `at`, and must have succeeded by `deadlineAt`. */
interface PlannedMove {
  readonly reason: string;
  readonly url: string;
  /** Ask the node not to redirect the client. */
  readonly relay: boolean;
  readonly at: number;
  readonly deadlineAt: number;
}

const UNSERVED = 'the node cannot serve this client';
const USER_CHANGED = 'the user has changed';
const UNANSWERED = 'the node has not answered yet';

export class ConnectionManager {
  state: ClientState = { state: 'connecting', reason: 'not started' };
  main: Connection | null = null;
  next: Connection | null = null;
  /** The user of the latest main connection; undefined before the first. */
  user: string | undefined;
  readonly #ports: ClientPorts;
  readonly #core: ManagedCore;
  /** The option `relay`: every node serves the client itself instead of redirecting it. */
  readonly #relay: boolean;
  readonly #nodeSelector: NodeSelector;
  /** When to connect again; NEVER while there is a main connection, or while the client waits for a token. */
  #connectAt = NEVER;
  #plannedMove: PlannedMove | null = null;
  /** The next connection inherits this one's `timeouts`, `pingsMax` and `slowAt`, which reflect how slow the network is. */
  #previous: Connection | undefined;
  /** Until this time, new connections ask for `relay`, because a redirect may lead back to a node that cannot serve this client. */
  #relayUntil = 0;
  /** Set while the client finds out whether its current cookies still identify this user. */
  #doubtedUser: string | undefined;
  #mayDoubtAt = 0;
  /** Until this time, the client waits for a socket to open, because it may be in a node's waiting line. */
  #patientUntil = 0;

  constructor(options: ClientCoreOptions, ports: ClientPorts, core: ManagedCore) {
    this.#relay = options.relay ?? false;
    this.#ports = ports;
    this.#core = core;
    this.#nodeSelector = new NodeSelector(options, ports.random);
  }

  /** The connection for publishes and queries; null while there is none. */
  get readyMain(): Connection | null {
    return this.main?.phase === 'ready' ? this.main : null;
  }

  start(now: number): void {
    this.#setState({ state: 'connecting', reason: 'starting' });
    // if the application must be asked for a token first, `onToken` connects
    const awaitsToken = this.#core.token.request();
    if (!awaitsToken) this.#connect(now);
  }

  // inputs

  onConnected(c: Connection, m: ServerMessageOf<'connected'>, now: number): void {
    const wasReady = c.phase === 'ready';
    if ((this.#doubtedUser ?? m.user) !== m.user)
      return void this.#core.handleRefusal(CLOSE.unauthorized, 'the session has ended', now);
    this.#doubtedUser = undefined;
    c.onConnected(m, now);
    if (wasReady) return this.#onNodeChange(c, m);
    this.#previous = c;
    this.#patientUntil = 0;
    this.#nodeSelector.setFallbacks(m.next, c.url);
    this.#nodeSelector.allow(c.url);
    this.#core.onReady(c, m.user);
    if (c === this.main) this.#onMainReady(c, now);
    else this.tryFinishMove(now);
  }

  /** Handles a second `connected`, which over HTTP names the node that serves the stream. */
  #onNodeChange(c: Connection, m: ServerMessageOf<'connected'>): void {
    if (c !== this.main) return;
    // a node without peers was not reached by a redirect, and its own URL may be a private one behind a proxy
    this.#nodeSelector.setFallbacks(m.next, m.next[0] && c.nodeUrl);
    if (this.state.state !== 'connected' || this.state.node === m.node) return;
    this.#setState({ state: 'connected', reason: 'served by the owner', url: c.nodeUrl, node: c.node });
  }

  /** Closes the old connection if all subscriptions are active on the new one. */
  tryFinishMove(now: number): void {
    const { main, next } = this;
    if (next?.phase !== 'ready' || !next.isFullySubscribed) return;
    this.main = next;
    this.next = null;
    if (main) this.#core.disconnect(main, CLOSE.normal, 'moved');
    this.#onMainReady(next, now);
  }

  onFallbacks(c: Connection, m: ServerMessageOf<'next'>): void {
    if (c !== this.main) return;
    c.spreadMs = m.spreadMs;
    this.#nodeSelector.setFallbacks(m.next);
  }

  onRedirect(c: Connection, url: string, now: number): void {
    const wasReady = c.phase === 'ready';
    if (c.relay) return this.#closeAsLost(c, 'the node did not relay', now);
    const isDeadEnd = c.redirects >= CLIENT_LIMITS.redirectsMax || this.#nodeSelector.avoids(url, now);
    if (isDeadEnd && c === this.next) return this.#closeAsLost(c, 'redirected to a dead node', now);
    this.#core.disconnect(c, CLOSE.normal, 'redirected');
    this.#previous = c;
    if (c === this.main && this.next) return this.#promoteNext(now);
    // after too many redirects, or one to a dead node, ask the redirecting node to relay
    const target = isDeadEnd ? c.url : url;
    const successor = this.#open({ url: target, relay: isDeadEnd, redirects: c.redirects + 1 }, now);
    if (c === this.next) {
      this.next = successor;
      return;
    }
    this.main = successor;
    this.#plannedMove = null;
    // `silent`: no connection delivers meanwhile
    if (wasReady) this.#setState({ state: 'moving', reason: 'redirected to the owner', url: target, silent: true });
  }

  onMove(c: Connection, m: ServerMessageOf<'move'>, now: number): void {
    if (c !== this.main || this.next) return;
    // a leaving node only waits for clients that show that they are awake
    c.send({ type: 'ping' });
    this.#plannedMove = {
      reason: 'asked to move',
      // `m.url` is empty if all nodes share one address
      url: m.url || this.#nodeSelector.otherThan(c.url),
      relay: this.#relay,
      at: now + m.afterMs,
      deadlineAt: now + m.afterMs + m.deadlineMs,
    };
  }

  /** The node cannot serve this client. The client keeps its connection, which may work in part, until it has a better one. */
  onUnserved(c: Connection, now: number): void {
    const selector = this.#nodeSelector;
    this.#relayUntil = now + TIMEOUTS.avoidNodeMs;
    selector.shortenBackoff(c.phase === 'ready', now);
    selector.avoid(c.nodeUrl, now);
    // in all other cases, `c.url` may be a healthy node that has only redirected an HTTP request to the faulty one
    if (c.relay || c.phase !== 'ready') selector.avoid(c.url, now);
    if (c === this.next) this.#closeAsLost(c, UNSERVED, now);
    const main = this.readyMain;
    if (!main || this.next || this.#plannedMove?.reason === UNSERVED || !selector.avoids(main.nodeUrl, now)) return;
    const url = selector.findAlternative(now);
    if (url === undefined) return;
    const at = now + this.#ports.random.next() * main.spreadMs;
    this.#plannedMove = { reason: UNSERVED, url, relay: true, at, deadlineAt: at + TIMEOUTS.moveMs };
  }

  onLost(c: Connection, code: number, reason: string, now: number): void {
    const { token } = this.#core;
    this.#previous = c;
    const isSilent = code === CLOSE.timeout && c.isPingPending;
    if (c.phase === 'opening' || code === CLOSED_ABNORMALLY || isSilent) {
      // over HTTP, the node that served the client may not be the one that the client asked
      for (const url of [c.url, c.nodeUrl]) this.#nodeSelector.avoid(url, now);
      // if its peers still reach the silent node, `fetch` would follow their redirect to it and hang
      if (c.isOverHttp && c.isPingPending) this.#relayUntil = now + TIMEOUTS.avoidNodeMs;
    }
    const reaction = reactionToClose(code);
    if (c === this.next) {
      this.next = null;
      if (reaction === 'token') token.request();
      const main = this.main!;
      // the move was to replace a suspected connection, which has stayed silent since
      if (main.suspectedAt !== undefined && main.heardAt <= main.suspectedAt) return this.#core.expire(main, now);
      return this.#onMainReady(main, now, `the new connection was lost (${code})`);
    }
    this.main = null;
    // the node knows only the cookies with which the connection was opened, and the app may have replaced them since
    const triesCookies =
      reaction === 'token' && c.phase === 'ready' && !!c.user && !token.isUsed && now >= this.#mayDoubtAt;
    if (triesCookies) [this.#doubtedUser, this.#mayDoubtAt] = [c.user, now + CLIENT_LIMITS.stableMs];
    // a relayed client looks for the owner by connecting to the same node again, which would be just as silent
    if (isSilent && c.relay && this.next?.url === c.url && !this.next.relay && this.next.phase !== 'ready') {
      this.#core.disconnect(this.next, CLOSE.normal, reason);
      this.next = null;
    }
    if (this.next) return this.#promoteNext(now);
    if (!triesCookies && this.#core.handleRefusal(code, reason, now))
      return this.#setState({ state: 'connecting', reason: 'the token was refused' });
    if (token.shouldRenewAfter(c, code)) token.set(undefined);
    const wasReady = c.phase === 'ready';
    // `fetch` does not say if it was a redirect that failed; only a connection over HTTP is ready without a node's id
    if (wasReady && !c.node && !c.isFullySubscribed) this.#relayUntil = now + TIMEOUTS.avoidNodeMs;
    const wasStable = wasReady && now - c.phaseAt >= CLIENT_LIMITS.stableMs;
    const isNodeGone =
      code === CLOSED_ABNORMALLY ||
      code === CLOSE.timeout ||
      (code === CLOSE.draining && (wasReady || lacksCluster(reason)));
    const waitMs = wasReady
      ? this.#nodeSelector.backoffAfterLoss(wasStable, c.spreadMs, isNodeGone)
      : this.#nodeSelector.backoffAfterFailure(isNodeGone);
    this.#connectAt = now + (reaction === 'elsewhere' && wasStable ? 0 : Math.max(waitMs, c.retryAfterMs));
    if (wasReady) this.#patientUntil = this.#connectAt + this.#nodeSelector.patienceMs(c.spreadMs, isSilent);
    this.#plannedMove = null;
    const what = c.phase === 'opening' ? `no connection to ${c.url}` : 'the connection was lost';
    const why = code === CLOSED_ABNORMALLY ? reason || 'network error' : `${code}${reason && `: ${reason}`}`;
    this.#setState({ state: 'connecting', reason: `${what} (${why})` });
  }

  /**
   * The platform reports that connections may have died unnoticed. Any backoff ends now. A ready connection is replaced by a
   * move, which does no harm if it was alive: at once if the network has changed, otherwise if a ping goes unanswered.
   */
  check(hasNetworkChanged: boolean, now: number): void {
    if (hasNetworkChanged) {
      this.#nodeSelector.onNetworkChange();
      this.#patientUntil = 0;
      if (this.next) this.#closeAsLost(this.next, 'the network has changed', now);
      if (this.main && this.main.phase !== 'ready') this.#closeAsLost(this.main, 'the network has changed', now);
    }
    if (this.#connectAt !== NEVER) this.#connectAt = now;
    const main = this.readyMain;
    if (!main || this.next) return;
    main.suspectedAt ??= now;
    if (hasNetworkChanged) this.#planReplacement(main, now);
    else main.send({ type: 'ping' });
  }

  onToken(now: number): void {
    if (!this.main && this.#connectAt === NEVER) this.#connect(now);
  }

  onTokenFailed(reason: string, now: number): void {
    if (this.main || this.#core.isClosed) return;
    this.#setState({ state: 'connecting', reason: `no token: ${reason}` });
    this.#connectAt = now + this.#nodeSelector.backoffAfterFailure();
  }

  onClosed(reason: string, error: ErrorBody | undefined): void {
    this.main = null;
    this.next = null;
    this.#connectAt = NEVER;
    this.#setState({ state: 'closed', reason, ...(error && { error }) });
  }

  // time

  nextWakeAt(): number {
    if (this.next) return this.#plannedMove?.deadlineAt ?? NEVER;
    const main = this.readyMain;
    return main
      ? Math.min(this.#plannedMove?.at ?? NEVER, this.#replaceAt(main), main.firstReadDueAt ?? NEVER)
      : Math.min(this.#connectAt, this.#reportSilenceAt);
  }

  /** A busy node may keep a new client waiting for `connectMs`, so the state says why well before that. */
  get #reportSilenceAt(): number {
    const { main, state } = this;
    const mustReport = main?.phase === 'greeting' && state.state === 'connecting' && state.reason !== UNANSWERED;
    return mustReport ? main.phaseAt + TIMEOUTS.silenceMs : NEVER;
  }

  tick(now: number): void {
    if (now >= this.#connectAt) {
      this.#connectAt = NEVER;
      if (this.#core.token.isMissing) this.#core.token.request();
      else this.#connect(now);
    }
    if (now >= this.#reportSilenceAt) this.#setState({ state: 'connecting', reason: UNANSWERED });
    this.#tickMove(now);
  }

  #tickMove(now: number): void {
    const { main, next } = this;
    if (next) {
      // after its deadline a move is abandoned, and the client stays with the old node
      if (now >= (this.#plannedMove?.deadlineAt ?? NEVER)) this.#core.expire(next, now);
      return;
    }
    if (main?.phase !== 'ready') return;
    if (now >= this.#replaceAt(main)) {
      if (main.heardAt > main.suspectedAt!) main.suspectedAt = undefined;
      else this.#planReplacement(main, now);
    }
    if (now >= (main.firstReadDueAt ?? NEVER)) {
      main.firstReadDueAt = undefined;
      // a move keeps this connection meanwhile, so it does no harm if the node is merely slow
      const deadlineAt = now + TIMEOUTS.connectMs;
      if (!main.isFullySubscribed)
        this.#plannedMove ??= { reason: UNANSWERED, url: main.url, relay: true, at: now, deadlineAt };
    }
    if (!this.#plannedMove || now < this.#plannedMove.at) return;
    const { reason, url, relay } = this.#plannedMove;
    this.next = this.#open({ url, relay }, now);
    this.#setState({ state: 'moving', reason, url, silent: false });
  }

  /** When a suspected connection is replaced, unless it has answered by then. */
  #replaceAt({ suspectedAt = NEVER }: Connection): number {
    return suspectedAt + CLIENT_LIMITS.probeMs;
  }

  /** Plans an immediate move: to where the node has asked the client to go, or else to the same address. */
  #planReplacement(c: Connection, now: number): void {
    const { url, relay } = this.#plannedMove ?? c;
    const deadlineAt = now + TIMEOUTS.connectMs;
    this.#plannedMove = { reason: 'checking the connection', url, relay, at: now, deadlineAt };
  }

  /** With `goingAway`, unlike after a timeout, a node that has answered is not avoided. */
  #closeAsLost(c: Connection, reason: string, now: number): void {
    this.#core.disconnect(c, CLOSE.normal, reason);
    this.onLost(c, CLOSE.goingAway, reason, now);
  }

  // connecting

  #connect(now: number): void {
    if (this.#core.isClosed) return;
    this.main = this.#open({ url: this.#nodeSelector.pick(now), relay: this.#relay || now < this.#relayUntil }, now);
  }

  #open(target: Pick<ConnectionTarget, 'url' | 'relay' | 'redirects'>, now: number): Connection {
    return this.#core.open({ ...this.#previous, redirects: 0, patientUntil: this.#patientUntil, ...target }, now);
  }

  /**
   * The main connection is ready, or kept after a failed move. If it is relayed, plans a move to the same node without
   * `relay`, to be redirected to the owner.
   */
  #onMainReady(c: Connection, now: number, reason = 'connected'): void {
    c.suspectedAt = undefined;
    // one user's messages must not be stored under another's name
    if (this.user && this.user !== c.user)
      this.#core.sender.failAll(USER_CHANGED, { code: 'unauthorized', message: USER_CHANGED, retry: false });
    this.user = c.user;
    this.#plannedMove = null;
    if (c.relay && !this.#relay) {
      const at = now + CLIENT_LIMITS.retryHomeMs * (1 + this.#ports.random.next());
      const deadlineAt = at + TIMEOUTS.connectMs;
      this.#plannedMove = { reason: 'looking for the owner', url: c.url, relay: false, at, deadlineAt };
    }
    this.#setState({ state: 'connected', reason, url: c.nodeUrl, node: c.node });
    if (!this.#core.isClosed) this.#core.onMainConnection(c);
  }

  /** The old connection was lost during a move, so the new one replaces it. */
  #promoteNext(now: number): void {
    this.#plannedMove = null;
    const c = this.next!;
    this.main = c;
    this.next = null;
    if (c.phase === 'ready') this.#onMainReady(c, now);
    else this.#setState({ state: 'moving', reason: 'the old connection was lost', url: c.url, silent: true });
  }

  #setState(state: ClientState): void {
    if (this.state.state === 'closed') return;
    const isSame = this.state.state === state.state && this.state.reason === state.reason;
    this.state = state;
    // `connected` is reported even for the same reason, because the node may be a different one
    if (!isSame || state.state === 'connected') this.#ports.onState(state);
  }
}
