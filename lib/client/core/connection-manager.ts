/**
 * Opens the client's connections, follows redirects, backs off, and moves to another node by opening the new connection
 * before it closes the old one. There are at most two at a time: `main` and, during a move, `next`.
 */
import type { ServerMessageOf } from '../../wire/client.js';
import { CLOSE, CLOSED_ABNORMALLY, type ErrorBody, HalodError } from '../../wire/errors.js';
import { Connection, errorOfClose, heartbeatAt, openMsAfter, reactionToClose, renewsTokenAfter } from './connection.js';
import { CLIENT_LIMITS, NEVER } from './limits.js';
import { NodeSelector } from './node-selector.js';
import type { ClientCoreOptions, ClientPorts, ClientState } from './ports.js';

export interface ConnectionManagerHooks {
  /** The socket is open. Send `connect`. */
  sendConnect(c: Connection, token: string | undefined): void;
  /** The node has answered `connected`. Resume all subscriptions on this connection. */
  onReady(c: Connection, user: string): void;
  /** From now on publishes and queries use this connection. */
  onMainConnection(c: Connection): void;
  /** The connection has ended, so its unanswered requests will not be answered. */
  onLost(c: Connection): void;
  /** The client is closed permanently. */
  onClosed(): void;
  /** When the oldest unanswered publish was sent on this connection; undefined if there is none. */
  unansweredSince(c: Connection): number | undefined;
}

/** Begins at `at`, and must have succeeded by `deadlineAt`. */
interface PlannedMove {
  readonly reason: string;
  readonly url: string;
  /** Ask the node not to redirect the client. */
  readonly relay: boolean;
  readonly at: number;
  readonly deadlineAt: number;
}

export class ConnectionManager {
  state: ClientState = { state: 'connecting', reason: 'not started' };
  main: Connection | null = null;
  next: Connection | null = null;
  readonly #ports: ClientPorts;
  readonly #hooks: ConnectionManagerHooks;
  readonly #options: ClientCoreOptions;
  readonly #nodeSelector: NodeSelector;
  #lastId = 0;
  /** When to connect again, while there is no main connection. */
  #connectAt = NEVER;
  #plannedMove: PlannedMove | null = null;
  #token: string | undefined;
  /** Consecutive token refusals. */
  #tokenTries = 0;
  #tokenRequested = false;
  /** Consecutive connections that a node has refused for now. */
  #refusals = 0;
  /** How many attempts to open a socket have timed out since the network was last fast. */
  #timeouts = 0;

  constructor(options: ClientCoreOptions, ports: ClientPorts, hooks: ConnectionManagerHooks) {
    this.#options = options;
    this.#ports = ports;
    this.#hooks = hooks;
    this.#nodeSelector = new NodeSelector(options, ports.random);
    if (typeof options.token === 'object') this.#token = options.token.value;
  }

  get closed(): boolean {
    return this.state.state === 'closed';
  }

  /** Why a node refused the client permanently. */
  get refusal(): ErrorBody | undefined {
    return this.state.state === 'closed' ? this.state.error : undefined;
  }

  /** The connection for publishes and queries; null while there is none. */
  get readyMain(): Connection | null {
    return this.main?.phase === 'ready' ? this.main : null;
  }

  all(): Connection[] {
    return [this.main, this.next].filter((c) => c !== null);
  }

  find(id: number): Connection | undefined {
    return this.all().find((c) => c.id === id);
  }

  start(now: number): void {
    this.#setState({ state: 'connecting', reason: 'starting' });
    // if the application has to give a token first, `setToken` connects
    if (!this.renewToken()) this.#connect(now);
  }

  // inputs

  onOpen(id: number, now: number): void {
    const c = this.find(id);
    if (c === undefined || c.phase !== 'opening') return;
    // `heardAt` is still the time when the attempt began
    if (now - c.heardAt < CLIENT_LIMITS.openMs / 2) this.#timeouts = 0;
    c.phase = 'greeting';
    c.heardAt = now;
    c.deadlineAt = now + CLIENT_LIMITS.connectMs;
    this.#hooks.sendConnect(c, this.#token);
  }

  onConnected(c: Connection, m: ServerMessageOf<'connected'>, now: number): void {
    if (c.phase === 'opening') return;
    c.node = m.node;
    c.nodeUrl = m.url || c.url;
    c.pingMs = m.pingMs;
    c.spreadMs = m.spreadMs;
    if (c.phase === 'ready') return this.#onNodeChange(c, m);
    c.phase = 'ready';
    c.readyAt = now;
    c.deadlineAt = NEVER;
    this.#tokenTries = 0;
    this.#refusals = 0;
    this.#nodeSelector.setFallbacks(m.next);
    this.#nodeSelector.allow(c.url);
    this.#hooks.onReady(c, m.user);
    if (c === this.main) this.#onMainReady(c, now);
    else this.tryFinishMove(now);
  }

  /** Handles a second `connected`. Over HTTP, requests may be redirected, so the node is only known once the stream is open. */
  #onNodeChange(c: Connection, m: ServerMessageOf<'connected'>): void {
    if (c !== this.main) return;
    this.#nodeSelector.setFallbacks(m.next);
    if (this.state.state !== 'connected' || this.state.node === m.node) return;
    this.#setState({ state: 'connected', reason: 'served by the owner', url: m.url || c.url, node: m.node });
  }

  /** Closes the old connection if all subscriptions are active on the new one. */
  tryFinishMove(now: number): void {
    const { main, next } = this;
    if (next === null || next.phase !== 'ready' || !next.isFullySubscribed) return;
    this.main = next;
    this.next = null;
    if (main !== null) this.#close(main, CLOSE.normal, 'moved');
    this.#onMainReady(next, now);
  }

  onFallbacks(c: Connection, m: ServerMessageOf<'next'>): void {
    if (c !== this.main) return;
    c.spreadMs = m.spreadMs;
    this.#nodeSelector.setFallbacks(m.next);
  }

  onRedirect(c: Connection, url: string, now: number): void {
    const wasReady = c.phase === 'ready';
    if (c.relay) return this.#giveUp(c, 'the node did not relay', now);
    const isDeadEnd = c.redirects >= CLIENT_LIMITS.redirectsMax || this.#nodeSelector.avoids(url, now);
    if (isDeadEnd && c === this.next) return this.#giveUp(c, 'redirected to a dead node', now);
    this.#close(c, CLOSE.normal, 'redirected');
    if (c === this.main && this.next !== null) return this.#promoteNext(now);
    // after too many redirects, or one to a dead node, ask the redirecting node to relay
    const target = isDeadEnd ? c.url : url;
    const successor = this.#open(target, isDeadEnd, c.redirects + 1, now);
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
    if (c !== this.main || this.next !== null) return;
    this.#plannedMove = {
      reason: 'asked to move',
      // `m.url` is empty if all nodes share one address
      url: m.url || this.#nodeSelector.otherThan(c.url),
      relay: this.#options.relay,
      at: now + m.afterMs,
      deadlineAt: now + m.afterMs + m.deadlineMs,
    };
  }

  onClose(id: number, code: number, reason: string, now: number): void {
    const c = this.find(id);
    if (c === undefined) return;
    const readyMs = c.phase === 'ready' ? now - c.readyAt : undefined;
    if (c.phase === 'opening' || code === CLOSED_ABNORMALLY) this.#nodeSelector.avoid(c.url, now);
    const reaction = reactionToClose(code);
    if (c === this.next) {
      this.next = null;
      this.#hooks.onLost(c);
      if (reaction === 'token') this.renewToken();
      const main = this.main!;
      if (main.doubtedAt !== undefined && main.heardAt <= main.doubtedAt) return this.#expire(main, now);
      return this.#onMainReady(main, now, `the new connection was lost (${code})`);
    }
    this.main = null;
    this.#hooks.onLost(c);
    if (this.next !== null) return this.#promoteNext(now);
    if (reaction === 'token' || reaction === 'stop') return this.#onRefusal(reaction, code, reason, now);
    const isRefused = c.phase === 'greeting' && code >= CLOSE.internal && this.#options.token === 'callback';
    if (isRefused && renewsTokenAfter(++this.#refusals)) this.#token = undefined;
    const waitMs =
      readyMs === undefined
        ? this.#nodeSelector.backoffAfterFailure()
        : this.#nodeSelector.backoffAfterLoss(readyMs, c.spreadMs);
    const wasStable = readyMs !== undefined && readyMs >= CLIENT_LIMITS.stableMs;
    this.#connectAt = now + (reaction === 'elsewhere' && wasStable ? 0 : waitMs);
    this.#plannedMove = null;
    const what = c.phase === 'opening' ? 'no connection' : 'the connection was lost';
    this.#setState({ state: 'connecting', reason: `${what} (${code}${reason && `: ${reason}`})` });
  }

  /**
   * The platform says that connections may have died unnoticed. The client stops waiting to connect. A ready connection is
   * replaced by a move, which does no harm if it was alive: at once if the network has changed, otherwise if a ping is unanswered.
   */
  check(hasNetworkChanged: boolean, now: number): void {
    if (hasNetworkChanged) {
      this.#nodeSelector.onNetworkChange();
      if (this.next !== null) this.#giveUp(this.next, 'the network has changed', now);
      if (this.main !== null && this.main.phase !== 'ready') this.#giveUp(this.main, 'the network has changed', now);
    }
    if (this.#connectAt !== NEVER && this.#tokenTries === 0) this.#connectAt = now;
    const main = this.readyMain;
    if (main === null || this.next !== null) return;
    main.doubtedAt ??= now;
    if (hasNetworkChanged) this.#replace(main, now);
    else this.#ports.send(main.id, { type: 'ping' });
  }

  setToken(token: string, now: number): void {
    if (this.closed) return;
    this.#token = token;
    this.#tokenRequested = false;
    for (const c of this.all()) if (c.phase === 'ready') this.#ports.send(c.id, { type: 'refresh', token });
    if (this.main === null && this.#connectAt === NEVER) this.#connect(now);
  }

  tokenFailed(reason: string, now: number): void {
    this.#tokenRequested = false;
    if (this.main !== null || this.closed) return;
    this.#setState({ state: 'connecting', reason: `no token: ${reason}` });
    this.#connectAt = now + this.#nodeSelector.backoffAfterFailure();
  }

  /** Asks the application for a new token. Returns false if it cannot give one. */
  renewToken(): boolean {
    if (this.#options.token !== 'callback') return false;
    if (!this.#tokenRequested) this.#ports.requestToken();
    this.#tokenRequested = true;
    return true;
  }

  close(reason: string, error?: ErrorBody): void {
    if (this.closed) return;
    for (const c of this.all()) this.#close(c, CLOSE.normal, reason);
    this.main = null;
    this.next = null;
    this.#plannedMove = null;
    this.#connectAt = NEVER;
    this.#setState({ state: 'closed', reason, ...(error === undefined ? {} : { error }) });
    this.#hooks.onClosed();
  }

  // time

  nextWakeAt(): number {
    let at = this.#connectAt;
    if (this.next === null) {
      if (this.main?.phase === 'ready') at = Math.min(at, this.#plannedMove?.at ?? NEVER, this.#replaceAt(this.main));
    } else at = Math.min(at, this.next.deadlineAt, this.#plannedMove?.deadlineAt ?? NEVER);
    if (this.main !== null) at = Math.min(at, this.main.deadlineAt, this.#heartbeatAt(this.main));
    return at;
  }

  tick(now: number): void {
    if (this.closed) return;
    if (now >= this.#connectAt) {
      this.#connectAt = NEVER;
      if (this.#token !== undefined || !this.renewToken()) this.#connect(now);
    }
    if (this.main !== null && now >= this.main.deadlineAt) this.#expire(this.main, now);
    if (this.main !== null && now >= this.#heartbeatAt(this.main)) this.#pingOrExpire(this.main, now);
    this.#tickMove(now);
  }

  #tickMove(now: number): void {
    const { main, next } = this;
    if (next !== null) {
      // a move is given up after its deadline, and the client stays at the old node
      if (now >= next.deadlineAt || now >= (this.#plannedMove?.deadlineAt ?? NEVER)) this.#expire(next, now);
      return;
    }
    if (main?.phase !== 'ready') return;
    if (now >= this.#replaceAt(main)) {
      if (main.heardAt > main.doubtedAt!) main.doubtedAt = undefined;
      else this.#replace(main, now);
    }
    if (this.#plannedMove === null || now < this.#plannedMove.at) return;
    const { reason, url, relay } = this.#plannedMove;
    this.next = this.#open(url, relay, 0, now);
    this.#setState({ state: 'moving', reason, url, silent: false });
  }

  #replaceAt({ doubtedAt = NEVER }: Connection): number {
    return doubtedAt + CLIENT_LIMITS.doubtMs;
  }

  /** Plans a move for now: where the node has asked the client to go, or else to the same address. */
  #replace(c: Connection, now: number): void {
    const { url, relay } = this.#plannedMove ?? c;
    this.#plannedMove = {
      reason: 'checking the connection',
      url,
      relay,
      at: now,
      deadlineAt: now + CLIENT_LIMITS.connectMs,
    };
  }

  /** Closes a connection, and reacts as if the node had closed it with `goingAway`. */
  #giveUp(c: Connection, reason: string, now: number): void {
    this.#ports.close(c.id, CLOSE.normal, reason);
    this.onClose(c.id, CLOSE.goingAway, reason, now);
  }

  #expire(c: Connection, now: number): void {
    if (c.phase === 'opening') this.#timeouts++;
    this.#ports.close(c.id, CLOSE.timeout, 'no answer in time');
    // after `CLOSED_ABNORMALLY` the client avoids the node for a while
    this.onClose(c.id, c.phase === 'ready' ? CLOSE.timeout : CLOSED_ABNORMALLY, 'no answer in time', now);
  }

  // heartbeats

  #heartbeatAt(c: Connection): number {
    if (c.phase !== 'ready') return NEVER;
    return heartbeatAt(c, c.pingMs, this.#hooks.unansweredSince(c));
  }

  /** Gives up if the last ping is unanswered. */
  #pingOrExpire(c: Connection, now: number): void {
    if (c.pingedAt > c.heardAt) {
      this.#nodeSelector.avoid(c.url, now);
      return this.#expire(c, now);
    }
    c.pingedAt = now;
    this.#ports.send(c.id, { type: 'ping' });
  }

  // connecting

  #connect(now: number): void {
    if (this.closed) return;
    const url = this.#nodeSelector.pick(now);
    this.main = this.#open(url, this.#options.relay, 0, now);
  }

  #open(url: string, relay: boolean, redirects: number, now: number): Connection {
    const c = new Connection(++this.#lastId, url, relay, redirects, now, openMsAfter(this.#timeouts));
    this.#ports.open(c.id, url);
    return c;
  }

  /**
   * The main connection is ready, or kept after a failed move. If it is relayed, plans a move to the same node without
   * `relay`, to be redirected to the owner.
   */
  #onMainReady(c: Connection, now: number, reason = 'connected'): void {
    c.doubtedAt = undefined;
    this.#plannedMove = null;
    if (c.relay && !this.#options.relay) {
      const at = now + CLIENT_LIMITS.retryHomeMs * (1 + this.#ports.random.next());
      const deadlineAt = at + CLIENT_LIMITS.connectMs;
      this.#plannedMove = { reason: 'looking for the owner', url: c.url, relay: false, at, deadlineAt };
    }
    this.#setState({ state: 'connected', reason, url: c.nodeUrl, node: c.node });
    if (!this.closed) this.#hooks.onMainConnection(c);
  }

  /** The old connection was lost during a move, so the new one replaces it. */
  #promoteNext(now: number): void {
    this.#plannedMove = null;
    this.main = this.next;
    this.next = null;
    const c = this.main!;
    if (c.phase === 'ready') this.#onMainReady(c, now);
    else this.#setState({ state: 'moving', reason: 'the old connection was lost', url: c.url, silent: true });
  }

  #onRefusal(reaction: 'token' | 'stop', code: number, reason: string, now: number): void {
    const canRenew = reaction === 'token' && this.#options.token === 'callback';
    if (canRenew && this.#tokenTries++ < CLIENT_LIMITS.tokenTriesMax) {
      this.#token = undefined;
      this.#setState({ state: 'connecting', reason: 'the token was refused' });
      // ask for the first new token immediately, for later ones after a wait
      if (this.#tokenTries === 1) this.renewToken();
      else this.#connectAt = now + CLIENT_LIMITS.tokenRetryMs + this.#nodeSelector.backoffAfterFailure();
      return;
    }
    const why = `the node refused this client (${code}${reason && `: ${reason}`})`;
    this.close(why, new HalodError(errorOfClose(code), reason || why).toBody());
  }

  #close(c: Connection, code: number, reason: string): void {
    this.#ports.close(c.id, code, reason);
    this.#hooks.onLost(c);
  }

  #setState(state: ClientState): void {
    if (this.closed) return;
    const isSame = this.state.state === state.state && this.state.reason === state.reason;
    this.state = state;
    if (!isSame || state.state === 'connected') this.#ports.onState(state);
  }
}
