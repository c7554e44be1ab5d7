/** The base class of persistent client connections. It owns the session in the core, and ends it when the socket is closed. */
import { NewestValues } from '../../core/session/newest-values.js';
import type { Session } from '../../core/session/session.js';
import type { Entry } from '../../wire/entry.js';
import type { Allowance } from '../limits/quotas.js';
import type { NodeContext } from '../node-context.js';
import type { ClientBacklog } from './backlog.js';
import { HEARTBEAT_TICKS, type Pingable } from './pinger.js';
import { SocketWriter } from './socket-writer.js';
import type { TokenBearer } from './token-expiry.js';

/** How often a connection with waiting values checks whether its client has caught up. */
const CATCH_UP_CHECK_MS = 50;

export abstract class ClientConnection extends SocketWriter implements Pingable, ClientBacklog, TokenBearer {
  alive = true;
  pingBucket = 0;
  protected readonly context: NodeContext;
  protected session: Session | null = null;
  /** Known before `session`, which may send missed messages while it opens. */
  protected user = '';
  /** The quotas that the connection uses; null for apps with the API key, and after the end. */
  protected allowance: Allowance | null;
  /** Null unless values wait for a client that reads too slowly. */
  protected newestValues: NewestValues | null = null;
  protected wantsHeartbeats = false;
  /** Ticks of the pinger since the last message or heartbeat. */
  #quietTicks = 0;

  constructor(context: NodeContext, allowance: Allowance) {
    super(context.writes);
    this.context = context;
    this.allowance = allowance;
    context.pinger.add(this);
    context.stats.clientsAccepted++;
  }

  abstract entry(entry: Entry, wasMissed: boolean): void;
  abstract ping(): void;
  abstract onPingTimeout(): void;
  abstract shutDown(): void;
  abstract terminate(): void;
  abstract onTokenExpiry(isWarning: boolean): void;
  protected abstract sendHeartbeat(): void;

  onTick(): void {
    if (!this.wantsHeartbeats || ++this.#quietTicks < HEARTBEAT_TICKS) return;
    this.#quietTicks = 0;
    this.sendHeartbeat();
  }

  /** Whether the entry is to be sent now. A slow client gets no ephemeral messages, except later the newest of each key. */
  protected takes(entry: Entry): boolean {
    if (entry.kind !== 'ephemeral' || !this.isBehind) {
      this.#quietTicks = 0;
      this.newestValues?.onEntry(entry);
      if (this.context.unreached.watches(entry.channel)) this.context.unreached.onTaken(this.user, entry);
      return true;
    }
    if (entry.key === undefined) return false;
    if (this.newestValues === null) this.#releaseValuesSoon();
    this.newestValues ??= new NewestValues();
    this.newestValues.hold(entry);
    return false;
  }

  #releaseValuesSoon(): void {
    const release = (): void => {
      if (this.session !== null && this.isBehind) {
        this.context.backlog.update(this);
        return this.#releaseValuesSoon();
      }
      const values = this.newestValues!;
      this.newestValues = null;
      if (this.session !== null) for (const entry of values.release()) this.entry(entry, false);
    };
    setTimeout(
      this.context.boundary.guard(release, () => this.terminate()),
      CATCH_UP_CHECK_MS,
    ).unref();
  }

  /** Asks the app again what the client may do. Waits until the core has returned, because the app may call it. */
  refresh(): void {
    const { context } = this;
    const terminate = (): void => this.terminate();
    const ask = (): void => {
      const { session } = this;
      if (session === null) return;
      const regrant = (): void => {
        if (this.session !== session) return;
        // the grants now hold the new decisions of the app
        session.regrant(session.grants);
        context.requestFlush();
      };
      context.gate.refresh(session, context.boundary.guard(regrant, terminate));
    };
    setImmediate(context.boundary.guard(ask, terminate));
  }

  /** The core waits for this, so it must be fast and not throw. */
  override flush(): void {
    try {
      super.flush();
      if (this.waitingBytes > 0) this.context.backlog.update(this);
    } catch (error) {
      this.context.boundary.handleError(error);
      this.terminate();
    }
  }

  get waitingBytes(): number {
    return (this.socket?.writableLength ?? 0) + (this.newestValues?.bytes ?? 0);
  }

  get isInDebt(): boolean {
    return this.allowance?.isInDebt === true;
  }

  charge(messages: number): void {
    if (messages > 0) this.allowance?.chargeWork(messages, 0);
  }

  /** Call it when the socket has closed. */
  protected socketClosed(): void {
    this.context.expiry.delete(this);
    this.context.backlog.delete(this);
    this.allowance?.release();
    this.allowance = null;
    this.endSession();
  }

  /** Notifies the core, at most once, that the connection is gone. Must not be called from a callback of the core. */
  protected endSession(): void {
    this.context.pinger.delete(this);
    const { session } = this;
    if (session === null) return;
    this.session = null;
    try {
      session.onClosed(this.context.now());
    } catch (error) {
      this.context.boundary.handleError(error);
    }
    this.context.requestFlush();
  }
}
