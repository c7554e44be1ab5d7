/**
 * A socket is a byte stream between a client and a service, which is a TCP server that `--socket` names. A tunnel is
 * the node's side of an open socket: the connection to the service, and the rights and quotas of the client.
 */

import type { Socket } from 'node:net';
import { CLOSE, type HalodError } from '../../../base/errors.js';
import type { Core } from '../../../core/core.js';
import type { LoginGrant, OpenSocket } from '../../../core/host/ports.js';
import { SERVICE_FAILED, type SocketClose } from '../../../wire/client/socket-stream.js';
import { decisionsOf } from '../../access/auth/app-decisions.js';
import { loginOf } from '../../access/auth/login.js';
import type { InTurn, RecheckedClient, RecheckSchedule } from '../../access/auth/recheck-schedule.js';
import type { TokenBearer, TokenExpiry } from '../../access/auth/token-expiry.js';
import type { Allowance, Quotas } from '../../access/limits/quotas.js';
import type { Boundary } from '../../process/boundary.js';
import type { Stats } from '../../process/stats.js';
import type { ClientBacklog, ClientBacklogs } from '../connections/backlog.js';
import type { Pinger } from '../connections/pinger.js';
import type { SocketRights } from './rights.js';

/** How long the last bytes of a closed socket may take to arrive, in either direction. */
export const LINGER_MS = 30_000;
export const NODE_LEAVES: SocketClose = [CLOSE.draining, 'draining: the node that held this socket is leaving'];

export interface TunnelContext {
  readonly core: Core;
  readonly quotas: Quotas;
  readonly rechecks: RecheckSchedule;
  readonly expiry: TokenExpiry;
  readonly backlog: ClientBacklogs;
  readonly pinger: Pinger;
  readonly stats: Stats;
  readonly boundary: Boundary;
  wasStalled(): boolean;
}

export interface TunnelParts {
  /** Already connected, and not read from yet. */
  readonly service: Socket;
  readonly rights: SocketRights;
  readonly allowance: Allowance;
  readonly context: TunnelContext;
  /** The node's open sockets. A tunnel adds and removes itself. */
  readonly tunnels: Set<Tunnel>;
}

/** The close code of an error is 4000 plus its HTTP status. */
export function closeFor({ code, message, status }: HalodError): SocketClose {
  return [4_000 + status, `${code}: ${message}`];
}

export abstract class Tunnel implements OpenSocket, TokenBearer, ClientBacklog, RecheckedClient {
  readonly allowance: Allowance;
  protected readonly service: Socket;
  protected readonly rights: SocketRights;
  protected readonly context: TunnelContext;
  readonly #tunnels: Set<Tunnel>;

  constructor({ service, rights, allowance, context, tunnels }: TunnelParts) {
    this.service = service;
    this.rights = rights;
    this.allowance = allowance;
    this.context = context;
    this.#tunnels = tunnels;
    tunnels.add(this);
    context.stats.tunnels++;
    context.stats.clientsAccepted++;
    context.expiry.add(this, rights.access);
    service.on('data', (data: Buffer) => {
      if (!tunnels.has(this)) return;
      context.stats.bytesOut += data.length;
      context.stats.tunnelBytesOut += data.length;
      this.onServiceData(data);
      context.backlog.update(this);
    });
    service.on('end', () => this.onServiceEnd([CLOSE.normal, 'the service has closed the connection']));
    service.on('error', ({ code }: NodeJS.ErrnoException) => {
      if (tunnels.has(this)) context.stats.tunnelFailures++;
      this.onServiceEnd([SERVICE_FAILED, `the connection to the service broke: ${code}`]);
    });
    context.rechecks.add(this, rights.access.grants);
    // the user was refreshed while the node connected to the service
    if (rights.access.grants.decisions?.isOutdated) this.refresh();
  }

  /** Closes the socket now. Bytes of the service that were not sent yet may be dropped. */
  abstract close(why: SocketClose): void;
  abstract get waitingBytes(): number;
  protected abstract onServiceData(data: Buffer): void;
  /** Must deliver the remaining bytes to the client before closing. May be called twice. */
  protected abstract onServiceEnd(why: SocketClose): void;
  protected abstract onWrittenToService(): void;

  get user(): string {
    return this.rights.access.user;
  }

  get login(): LoginGrant | undefined {
    return this.rights.access.grants.login;
  }

  /** Closes the socket if its client has lost access. The core may call this, because nothing here changes the core's state. */
  enforce(): void {
    this.#closeIfForbidden();
  }

  isGone(): boolean {
    return !this.#tunnels.has(this);
  }

  refresh(done?: () => void): void {
    const { rechecks } = this.context;
    const decisions = decisionsOf(this.rights.access);
    decisions?.onRefresh();
    const ask = async (): Promise<void> => {
      const inTurn = rechecks.turnsOf(this, { isUrgent: true });
      await this.#recheckLogin(inTurn);
      await decisions?.refresh(inTurn);
      this.#closeIfForbidden();
    };
    void rechecks.untilAnswered(this, () => this.isGone(), ask).then(done);
  }

  async recheck(inTurn: InTurn): Promise<void> {
    await this.#recheckLogin(inTurn).catch(() => undefined);
    await decisionsOf(this.rights.access)
      ?.recheck(inTurn)
      .catch(() => undefined);
    this.#closeIfForbidden();
  }

  /** A socket cannot reconnect, so its `info` is replaced. */
  async #recheckLogin(inTurn: InTurn): Promise<void> {
    const login = loginOf(this.rights.access);
    const identity = login && (await inTurn(() => login.recheck()));
    if (identity) decisionsOf(this.rights.access)?.setIdentity(identity.who);
  }

  onTokenExpiry(isWarning: boolean): void {
    if (!isWarning) this.close([CLOSE.unauthorized, 'unauthorized: the token has expired or is no longer accepted']);
  }

  /** Called when the memory for slow clients is used up. */
  terminate(): void {
    this.service.destroy();
    this.close([CLOSE.slow, 'slow: too much is waiting to be read']);
  }

  protected writeToService(data: Uint8Array): void {
    const { service, context } = this;
    if (data.length === 0 || !service.writable) return;
    context.stats.tunnelBytesIn += data.length;
    // bytes that have to wait are copied, so that a small slice does not keep its whole buffer alive
    service.write(service.writableLength > 0 ? Buffer.from(data) : data, this.#onWritten);
    if (service.writableLength > 0) context.backlog.update(this);
  }

  /** Ends the connection to the service, after the bytes that the client has sent. */
  protected release(): void {
    if (!this.#tunnels.delete(this)) return;
    const { service, context, allowance } = this;
    context.stats.tunnels--;
    context.expiry.delete(this);
    context.rechecks.delete(this);
    const free = (): void => {
      allowance.release();
      context.backlog.delete(this);
    };
    if (service.destroyed) return free();
    // closing with unread bytes would reset the connection, and the service could lose the client's last ones
    service.resume().end();
    const timer = setTimeout(() => service.destroy(), LINGER_MS).unref();
    service.unref().once('close', () => {
      clearTimeout(timer);
      free();
    });
    // without unsent bytes the quotas are freed at once; calling `free` twice is harmless
    if (service.writableLength === 0) free();
  }

  readonly #onWritten = (): void => this.onWrittenToService();

  #closeIfForbidden(): void {
    if (this.isGone()) return;
    try {
      this.rights.check();
    } catch (error) {
      this.close(closeFor(this.context.boundary.handleError(error)));
    }
  }
}
