/** The tokens for single channels that one Centrifugo client has shown. Each adds its channel to what the client may read. */
import type { Session } from '../../../core/clients/session/session.js';
import type { Grants } from '../../../core/delivery/grants.js';
import type { Principal } from '../../auth/tokens.js';
import type { NodeContext } from '../../node-context.js';
import type { TokenBearer } from '../../transports/token-expiry.js';

interface ShownToken extends TokenBearer {
  readonly grants: Grants;
}

export class ChannelTokens {
  readonly #session: Session;
  readonly #context: NodeContext;
  readonly #onEnded: (channel: string) => void;
  readonly #tokens = new Map<string, ShownToken>();
  /** Those of the connection's own token. */
  #grants: Grants;

  /** `onEnded` is called when a token has expired or was revoked. It must call `delete`. */
  constructor(session: Session, context: NodeContext, onEnded: (channel: string) => void) {
    this.#session = session;
    this.#context = context;
    this.#onEnded = onEnded;
    this.#grants = session.grants;
  }

  /** It replaces an earlier token for the channel. */
  add(channel: string, token: Principal): void {
    this.#forget(channel);
    const onTokenExpiry = (isWarning: boolean): void => {
      // later, because the core is running
      if (!isWarning) queueMicrotask(() => this.#tokens.get(channel) === shown && this.#onEnded(channel));
    };
    const shown = { grants: token.grants, onTokenExpiry };
    this.#tokens.set(channel, shown);
    this.#context.expiry.add(shown, token);
    this.regrant();
  }

  delete(channel: string): void {
    if (this.#forget(channel)) this.regrant();
  }

  /** `grants`: of a new token for the connection. */
  regrant(grants = this.#grants): void {
    this.#grants = grants;
    const added = [...this.#tokens.values()].flatMap((token) => token.grants.subscribe);
    this.#session.regrant(
      grants.subscribe === 'all' ? grants : { ...grants, subscribe: [...grants.subscribe, ...added] },
    );
  }

  /** The core only knows the connection's own token, so the connection calls this at each ping. */
  checkRevoked(): void {
    const { user, firstConnectedAt } = this.#session;
    for (const [channel, { grants }] of this.#tokens) {
      try {
        this.#context.core.permissions.checkNotRevoked({ user, grants, firstConnectedAt });
      } catch {
        this.#onEnded(channel);
      }
    }
  }

  /** The connection has ended. */
  clear(): void {
    for (const channel of this.#tokens.keys()) this.#forget(channel);
  }

  #forget(channel: string): boolean {
    const shown = this.#tokens.get(channel);
    if (shown !== undefined) this.#context.expiry.delete(shown);
    return this.#tokens.delete(channel);
  }
}
