/**
 * Whether a client may use a socket. The socket is treated like a channel that the client reads, with the token's claim
 * `sockets` as the allowed patterns. So kicks, bans, revocations and `refresh` apply to sockets too.
 */
import type { IncomingMessage } from 'node:http';
import { HalodError } from '../../../base/errors.js';
import type { Core } from '../../../core/core.js';
import { AppDecisions } from '../../access/auth/app-decisions.js';
import type { Access, Authenticator, Credentials } from '../../access/auth/authenticator.js';
import type { Authorizer } from '../../access/auth/authorizer.js';
import type { UserLog } from '../../access/logs/user-log.js';

export interface RightsContext {
  readonly core: Core;
  readonly authenticator: Authenticator;
  readonly authorizer: Authorizer;
  readonly userLog: UserLog;
}

export class SocketRights {
  readonly #name: string;
  readonly #context: RightsContext;
  #access: Access;

  private constructor(name: string, access: Access, context: RightsContext) {
    this.#name = name;
    this.#context = context;
    const { decisions } = access.grants;
    this.#access = this.#forSockets(access, decisions instanceof AppDecisions ? decisions.forSockets() : undefined);
  }

  /** Identifies the client, and asks the app about it. @throws HalodError if it may not open the socket */
  static async obtain(
    name: string,
    credentials: Credentials,
    request: IncomingMessage,
    context: RightsContext,
  ): Promise<SocketRights> {
    const { authenticator, authorizer } = context;
    const rights = new SocketRights(name, await authenticator.authenticate(credentials, request), context);
    await authorizer.ask(rights.#access, 'subscribe', [name]);
    rights.check();
    return rights;
  }

  get access(): Access {
    return this.#access;
  }

  /** @throws HalodError `unauthorized`, `forbidden` */
  check(): void {
    const { permissions } = this.#context.core;
    permissions.checkNotRevoked(this.#access);
    if (permissions.maySubscribe(this.#access, this.#name)) return;
    const refusal = new HalodError(
      'forbidden',
      `this client may not use the socket ${this.#name}; a token's claim sockets or authorize must allow it`,
    );
    this.#context.userLog.onRefusal(this.#access.user, 'subscribe', '', refusal);
    throw permissions.refuseReading(this.#access, this.#name, refusal);
  }

  /** @throws HalodError if the token is refused */
  async renew(token: string): Promise<void> {
    this.#access = this.#forSockets(await this.#context.authenticator.renew(this.#access, token));
  }

  #forSockets(access: Access, decisions = access.grants.decisions): Access {
    const subscribe = access.sockets ?? (access.grants.isApp || decisions ? 'all' : []);
    return { ...access, grants: { ...access.grants, subscribe, ...(decisions && { decisions }) } };
  }
}
