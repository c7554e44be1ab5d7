/** What a client may do now: what its token and the app allow, minus revocations. */
import { HalodError } from '../../../base/errors.js';
import type { ServerMessageOf } from '../../../wire/messages.js';
import type { Revocation } from '../../../wire/peer/revocations.js';
import { type Action, accountOf, mayPublish, maySubscribe } from '../../delivery/grants.js';
import { whyRefused } from './refusal-reason.js';
import type { ClientAccess, Revocations } from './revocations.js';

export const UNSUBSCRIBED_BY_APP = 'unsubscribed by the application';

export class Permissions {
  readonly #revocations: Revocations;
  readonly #onRefusal: ((account: string, channel: string, error: HalodError) => void) | undefined;

  constructor(revocations: Revocations, onRefusal?: (account: string, channel: string, error: HalodError) => void) {
    this.#revocations = revocations;
    this.#onRefusal = onRefusal;
  }

  /**
   * Why the client may not be connected: `unauthorized` if its token was revoked or its session has ended, `forbidden` if
   * the app disconnected its user, and a temporary error if the app has not confirmed its session. Null if it may.
   */
  refusalOf(client: ClientAccess): HalodError | null {
    return this.#revocations.refusalOf(client) ?? client.grants.login?.refusal ?? null;
  }

  /** @throws HalodError the result of `refusalOf` */
  checkNotRevoked(client: ClientAccess): void {
    const refusal = this.refusalOf(client);
    if (refusal !== null) throw refusal;
  }

  maySubscribe(client: ClientAccess, channel: string): boolean {
    const chosenAt = client.grants.chosen?.allowedAt(channel);
    if (chosenAt !== undefined && !this.#revocations.isKicked(client, channel, chosenAt)) return true;
    if (!maySubscribe(client.grants, client.user, channel)) return false;
    // the app is not asked about a user's own channel
    if (channel === `@${client.user}`) return !this.#revocations.isKicked(client, channel);
    return this.#isAllowedByApp(client, 'subscribe', channel);
  }

  /** Records a refused read for operators, and returns the error for the client. By default that is `forbidden`. */
  refuseReading(client: ClientAccess, channel: string, error = this.#forbidden(client, channel)): HalodError {
    this.#onRefusal?.(accountOf(client.user, client.grants), channel, error);
    return error;
  }

  /**
   * The message that ends a subscription to a channel that the app had chosen at `chosenAt`, and has removed since. It is
   * undefined if the client may still read the channel, or was kicked from it.
   */
  removalOf(
    client: ClientAccess,
    channel: string,
    chosenAt = client.firstConnectedAt,
  ): ServerMessageOf<'error'> | undefined {
    if (client.grants.chosen === undefined || this.maySubscribe(client, channel)) return;
    if (this.#revocations.isKicked(client, channel, chosenAt)) return;
    return { type: 'error', channel, error: new HalodError('forbidden', UNSUBSCRIBED_BY_APP).toBody(), removed: true };
  }

  mayPublish(client: ClientAccess, channel: string): boolean {
    return mayPublish(client.grants, client.user, channel) && this.#isAllowedByApp(client, 'publish', channel);
  }

  lastRefreshOf(user: string): Revocation | undefined {
    return this.#revocations.lastRefreshOf(user);
  }

  /** Identifies the user's last refresh; undefined if there was none since the client first connected. */
  refreshVersionFor({ user, firstConnectedAt }: ClientAccess): number | undefined {
    const refresh = this.lastRefreshOf(user);
    return refresh !== undefined && refresh.before >= firstConnectedAt ? Math.ceil(refresh.version) : undefined;
  }

  accessChangedAt({ user }: ClientAccess): number | undefined {
    return this.#revocations.accessChangedAt(user);
  }

  #forbidden(client: ClientAccess, channel: string): HalodError {
    const why = whyRefused(client, 'subscribe', channel);
    return new HalodError('forbidden', `this client may not read ${JSON.stringify(channel)}: ${why}`);
  }

  #isAllowedByApp(client: ClientAccess, action: Action, channel: string): boolean {
    const { decisions } = client.grants;
    if (decisions === undefined) return !this.#revocations.isKicked(client, channel);
    const allowedAt = decisions.allowedAt(action, channel);
    return allowedAt !== undefined && !this.#revocations.isKicked(client, channel, allowedAt);
  }
}
