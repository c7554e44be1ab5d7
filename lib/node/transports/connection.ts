/** The base class of persistent client connections. It owns the session in the core, and ends it when the socket is closed. */
import type { Session } from '../../core/session/session.js';
import type { Allowance } from '../limits/quotas.js';
import type { NodeContext } from '../node-context.js';
import type { ClientBacklog } from './backlog.js';
import type { Pingable } from './pinger.js';
import { SocketWriter } from './socket-writer.js';
import type { TokenBearer } from './token-expiry.js';

export abstract class ClientConnection extends SocketWriter implements Pingable, ClientBacklog, TokenBearer {
  alive = true;
  pingBucket = 0;
  protected readonly context: NodeContext;
  protected session: Session | null = null;
  /** The quotas that the connection uses; null for apps, and after the end. */
  protected allowance: Allowance | null;

  constructor(context: NodeContext, allowance: Allowance) {
    super(context.writes);
    this.context = context;
    this.allowance = allowance;
    context.pinger.add(this);
    context.stats.clientsAccepted++;
  }

  abstract ping(): void;
  abstract onPingTimeout(): void;
  abstract shutDown(): void;
  abstract terminate(): void;
  abstract onTokenExpiry(isWarning: boolean): void;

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
    return this.socket?.writableLength ?? 0;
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
