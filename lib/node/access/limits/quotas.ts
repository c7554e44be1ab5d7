/**
 * Finds the quotas of a connection or a request: that of its address and, once the user is known, that of the user. Apps
 * with the API key have no quotas.
 */

import type { IncomingMessage } from 'node:http';
import { HalodError } from '../../../base/errors.js';
import type { NodeOptions } from '../../../config/options.js';
import { ClientAddresses } from '../../process/net/client-address.js';
import type { Stats } from '../../process/stats.js';
import type { Access } from '../auth/authenticator.js';
import type { UserLog } from '../logs/user-log.js';
import { type Pausable, Quota, type QuotaLimits } from './quota.js';
import { TurnBudget } from './turn-budget.js';

/** Idle quotas are deleted when there are twice as many quotas as after the last deletion, and at least this many. */
const CLEANUP_MIN = 1_024;

class QuotasByName {
  readonly #limits: QuotaLimits;
  readonly #now: () => number;
  readonly #quotas = new Map<string, Quota>();
  #cleanupAtSize = CLEANUP_MIN;

  constructor(limits: QuotaLimits, now: () => number) {
    this.#limits = limits;
    this.#now = now;
  }

  /** null for the empty name, which means an anonymous user or an address without limits. */
  of(name: string): Quota | null {
    if (name === '') return null;
    let quota = this.#quotas.get(name);
    if (quota === undefined) {
      if (this.#quotas.size >= this.#cleanupAtSize) this.#deleteIdle();
      quota = new Quota(this.#limits, this.#now);
      this.#quotas.set(name, quota);
    }
    return quota;
  }

  #deleteIdle(): void {
    for (const [name, quota] of this.#quotas) if (quota.isIdle()) this.#quotas.delete(name);
    this.#cleanupAtSize = Math.max(CLEANUP_MIN, 2 * this.#quotas.size);
  }
}

type QuotasOptions = Pick<NodeOptions, `${'user' | 'address'}${Capitalize<keyof QuotaLimits>}` | 'trustProxy'>;

export interface QuotasPorts {
  readonly userLog?: Pick<UserLog, 'onRefusal'>;
  readonly stats: Stats;
  now(): number;
  warn(text: string): void;
}

export class Quotas {
  readonly turnBudget: TurnBudget;
  readonly #stats: Stats;
  readonly #now: () => number;
  readonly #clientAddresses: ClientAddresses;
  readonly #byUser: QuotasByName;
  readonly #byAddress: QuotasByName;
  readonly #userLog: QuotasPorts['userLog'];

  constructor(options: QuotasOptions, { stats, now, warn, userLog }: QuotasPorts) {
    this.turnBudget = new TurnBudget(now);
    this.#stats = stats;
    this.#now = now;
    this.#userLog = userLog;
    this.#clientAddresses = new ClientAddresses(options.trustProxy, warn);
    const limitsOf = (of: 'user' | 'address'): QuotaLimits => ({
      connections: options[`${of}Connections`],
      connectRate: options[`${of}ConnectRate`],
      messageRate: options[`${of}MessageRate`],
      byteRate: options[`${of}ByteRate`],
    });
    this.#byUser = new QuotasByName(limitsOf('user'), now);
    this.#byAddress = new QuotasByName(limitsOf('address'), now);
  }

  /** Call it before a WebSocket, a stream or a poll begins. @throws HalodError `too-many` */
  connect(request: IncomingMessage, kind: 'connection' | 'poll'): Allowance {
    const address = this.#clientAddresses.of(request);
    const quota = this.#byAddress.of(address);
    const isAdmitted = quota === null || quota.connect(kind);
    if (!isAdmitted || quota?.isPausing) this.#clientAddresses.onLimited(request, this.#now());
    if (!isAdmitted)
      throw this.#refusal(`too many connections from this address; ${quota.describeConnectLimit('address')}`);
    return new Allowance(this, address, quota);
  }

  /** @throws HalodError `too-many` */
  connectUser(user: string, kind: 'connection' | 'poll'): Quota | null {
    const quota = this.#byUser.of(user);
    if (quota === null || quota.connect(kind)) return quota;
    const refusal = this.#refusal(`too many connections of this user; ${quota.describeConnectLimit('user')}`);
    this.#userLog?.onRefusal(user, 'connect', '', refusal);
    throw refusal;
  }

  /** '' for an address without limits. */
  addressOf(request: IncomingMessage): string {
    return this.#clientAddresses.of(request);
  }

  limitsAddressOf(request: Pick<IncomingMessage, 'socket' | 'headers'>): boolean {
    return this.#clientAddresses.of(request) !== '';
  }

  /** Calls `handle` when there is time for the request: now, or in a later turn of the event loop. */
  runInTurn(request: IncomingMessage, handle: () => void): void {
    this.turnBudget.run(this.#clientAddresses.of(request), handle);
  }

  waitForTurn(request: IncomingMessage): Promise<void> {
    return new Promise((resolve) => this.runInTurn(request, resolve));
  }

  /**
   * Charges one request and the bytes of its body to the address, before the client is identified. Returns the quotas, so
   * that the caller can charge the answer too.
   * @throws HalodError `too-many`
   */
  chargeAddress(request: IncomingMessage, bytes: number): readonly Quota[] {
    const quota = this.#byAddress.of(this.#clientAddresses.of(request));
    if (quota !== null && quota.debtMs > 0) this.#clientAddresses.onLimited(request, this.#now());
    return this.#charge(quota, bytes, 'address');
  }

  /** Like `chargeAddress`, for the user, once it is known. @throws HalodError `too-many` */
  chargeUser(user: string, bytes: number): readonly Quota[] {
    try {
      return this.#charge(this.#byUser.of(user), bytes, 'user');
    } catch (error) {
      this.#userLog?.onRefusal(user, 'connect', '', error as HalodError);
      throw error;
    }
  }

  #charge(quota: Quota | null, bytes: number, of: 'user' | 'address'): readonly Quota[] {
    if (quota === null) return [];
    if (quota.debtMs > 0) throw this.#refusal(`too many messages or bytes a second; ${quota.describeSendLimit(of)}`);
    quota.spend(1, bytes);
    return [quota];
  }

  #refusal(message: string): HalodError {
    this.#stats.refusedLimits++;
    return new HalodError('too-many', message);
  }
}

/** The quotas of one open connection: that of its address and, once it is known, that of its user. */
export class Allowance {
  /** '' for an address without limits. */
  readonly address: string;
  readonly #quotas: Quotas;
  #ofAddress: Quota | null;
  #ofUser: Quota | null = null;

  constructor(quotas: Quotas, address: string, ofAddress: Quota | null) {
    this.#quotas = quotas;
    this.address = address;
    this.#ofAddress = ofAddress;
  }

  /** Call it once the user is known. An app is freed of all quotas. @throws HalodError `too-many` */
  admit(access: Access, kind: 'connection' | 'poll'): void {
    if (access.grants.isApp) return this.release();
    try {
      this.#ofUser = this.#quotas.connectUser(access.user, kind);
    } catch (error) {
      this.release();
      throw error;
    }
  }

  /**
   * Call it before handling a message, and `spend` afterwards, when the cost is known. Pauses the connection and returns true if
   * its address or user already has to wait, or if the time for clients in this turn of the event loop is used up.
   */
  pauseIfMustWait(connection: Pausable, user: string): boolean {
    const quota = this.#ofAddress?.isPausing ? this.#ofAddress : this.#ofUser;
    if (!quota?.isPausing) return this.#quotas.turnBudget.pauseIfUsedUp(connection, user, this.address);
    // the delay of 0 is ignored, because the quota's timer is already running
    quota.pause(connection, 0);
    return true;
  }

  /** Whether the connection's user or address has sent or received too much. */
  get isInDebt(): boolean {
    return (this.#ofAddress?.debtMs ?? 0) + (this.#ofUser?.debtMs ?? 0) > 0;
  }

  /** Charges the address and the user. If one of them is in debt then, pauses the connection and returns true. */
  spend(connection: Pausable, messages: number, bytes: number): boolean {
    const addressDebtMs = this.#ofAddress?.spend(messages, bytes) ?? 0;
    const userDebtMs = this.#ofUser?.spend(messages, bytes) ?? 0;
    if (addressDebtMs > userDebtMs) this.#ofAddress!.pause(connection, addressDebtMs);
    else if (userDebtMs > 0) this.#ofUser!.pause(connection, userDebtMs);
    return addressDebtMs + userDebtMs > 0;
  }

  /** Charges work and sent bytes that `spend` does not count. A debt pauses the connection at its next message. */
  chargeWork(messages: number, bytes: number): void {
    this.#ofAddress?.chargeWork(messages, bytes);
    this.#ofUser?.chargeWork(messages, bytes);
  }

  release(): void {
    this.#ofAddress?.disconnect();
    this.#ofUser?.disconnect();
    this.#ofAddress = null;
    this.#ofUser = null;
  }
}
