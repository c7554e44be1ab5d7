/** The subscription tokens of one Centrifugo client. Each token allows the client to read one more channel. */
import type { Session } from '../../../../core/clients/session/session.js';
import type { Core } from '../../../../core/core.js';
import type { Grants } from '../../../../core/delivery/grants.js';
import type { TokenBearer, TokenExpiry } from '../../../access/auth/token-expiry.js';
import type { Principal } from '../../../access/auth/tokens.js';

export interface ChannelTokenContext {
  readonly core: Core;
  readonly expiry: TokenExpiry;
}

export class ChannelTokens {
  readonly #session: Session;
  readonly #context: ChannelTokenContext;
  readonly #onEnded: (channel: string) => void;
  readonly #tokens = new Map<string, TokenBearer & { readonly grants: Grants }>();
  #connectionGrants: Grants;

  /** `onEnded` is called when a token has expired or was revoked. It must call `delete`. */
  constructor(session: Session, context: ChannelTokenContext, onEnded: (channel: string) => void) {
    this.#session = session;
    this.#context = context;
    this.#onEnded = onEnded;
    this.#connectionGrants = session.grants;
  }

  /** Replaces any earlier token for the channel. */
  add(channel: string, token: Principal): void {
    this.#untrack(channel);
    const onTokenExpiry = (isWarning: boolean): void => {
      if (isWarning) return;
      // deferred to avoid re-entering the core
      queueMicrotask(() => {
        if (this.#tokens.get(channel) === tracked) this.#onEnded(channel);
      });
    };
    const tracked = { grants: token.grants, onTokenExpiry };
    this.#tokens.set(channel, tracked);
    this.#context.expiry.add(tracked, token);
    this.regrant();
  }

  delete(channel: string): void {
    const hadToken = this.#untrack(channel);
    if (hadToken) this.regrant();
  }

  /** Gives the session the connection's grants plus the tokens' channels. Pass `grants` if the connection has a new token. */
  regrant(grants = this.#connectionGrants): void {
    this.#connectionGrants = grants;
    const added = [...this.#tokens.values()].flatMap((token) => token.grants.subscribe);
    this.#session.regrant(
      grants.subscribe === 'all' ? grants : { ...grants, subscribe: [...grants.subscribe, ...added] },
    );
  }

  /** Calls `onEnded` for each revoked token. The core does not know these tokens, so the connection calls this at each ping. */
  endRevoked(): void {
    const { user, firstConnectedAt } = this.#session;
    for (const [channel, { grants }] of this.#tokens) {
      try {
        this.#context.core.permissions.checkNotRevoked({ user, grants, firstConnectedAt });
      } catch {
        this.#onEnded(channel);
      }
    }
  }

  clear(): void {
    for (const channel of this.#tokens.keys()) this.#untrack(channel);
  }

  #untrack(channel: string): boolean {
    const tracked = this.#tokens.get(channel);
    if (tracked !== undefined) this.#context.expiry.delete(tracked);
    return this.#tokens.delete(channel);
  }
}
