/**
 * What every persistent connection of a client has, whatever its protocol: its session in the core, its quotas and the expiry of
 * its token. A subclass encodes what the session sends.
 */

import { CLOSE, HalodError } from '../../../base/errors.js';
import { closeIfRevoked } from '../../../core/clients/access/enforcement.js';
import { NewestValues } from '../../../core/clients/session/newest-values.js';
import type { Session } from '../../../core/clients/session/session.js';
import type { SessionRequest, SessionSink } from '../../../core/clients/session/types.js';
import type { Entry } from '../../../wire/entry/entry.js';
import type { ServerMessage } from '../../../wire/messages.js';
import { decisionsOf } from '../../access/auth/app-decisions.js';
import { askAll } from '../../access/auth/ask-each.js';
import type { Access } from '../../access/auth/authenticator.js';
import type { Authorizer } from '../../access/auth/authorizer.js';
import type { HookCalls } from '../../access/auth/hook-calls.js';
import { loginOf } from '../../access/auth/login.js';
import type { InTurn, RecheckedClient, RecheckSchedule } from '../../access/auth/recheck-schedule.js';
import type { TokenBearer, TokenExpiry } from '../../access/auth/token-expiry.js';
import { type Choice, type ChoiceFollower, choiceOf } from '../../access/chosen/choice.js';
import type { Allowance } from '../../access/limits/quotas.js';
import type { UserLog } from '../../access/logs/user-log.js';
import type { Boundary } from '../../process/boundary.js';
import type { CoreAccess } from '../../process/core-queries.js';
import type { Stats } from '../../process/stats.js';
import type { Trend } from '../../services/inspection/trend.js';
import type { ClientBacklog, ClientBacklogs } from '../connections/backlog.js';
import { closeCodeOf } from '../connections/frames.js';
import { HEARTBEAT_TICKS, type Pingable, type Pinger } from '../connections/pinger.js';
import { ReadProgress } from '../connections/read-progress.js';
import { SocketWriter } from '../connections/socket-writer.js';
import type { WriteQueue } from '../connections/write-queue.js';

export interface ConnectionContext extends CoreAccess {
  readonly writes: WriteQueue;
  readonly pinger: Pinger;
  readonly backlog: ClientBacklogs;
  readonly authorizer: Authorizer;
  readonly hookCalls: Pick<HookCalls, 'run'>;
  readonly rechecks: RecheckSchedule;
  readonly expiry: TokenExpiry;
  readonly unreached: DeliveryWatcher;
  readonly userLog: UserLog;
  readonly trend: Trend;
  readonly stats: Stats;
  readonly boundary: Boundary;
}

/** Tracks which messages have reached the users to whose own channels they were sent: see app/unreached.ts. */
export interface DeliveryWatcher {
  /** What to pass to `onReached` once a client of this user has the entry; undefined if no node waits for that. */
  receiptFor(user: string, entry: Entry): string | undefined;
  onReached(user: string, receipt: string): void;
  /** The entry is in the answer to a long-poll. */
  onPolled(user: string, entry: Entry): void;
  /** A long-poll continues at this position of the user's own channel. @throws HalodError `bad-position` */
  onPollFrom(user: string, position: string): void;
}

/** Which nodes may serve a client, and where it starts in its user's own channel. */
export type SessionPlacement = Pick<SessionRequest, 'relay' | 'isPlaced' | 'movable' | 'directUrlOf' | 'after'>;

/** How often a connection with `#newestValues` checks whether its client has caught up. */
const CATCH_UP_CHECK_MS = 50;

export abstract class ClientConnection<Context extends ConnectionContext = ConnectionContext>
  extends SocketWriter
  implements SessionSink, Pingable, ClientBacklog, TokenBearer, ChoiceFollower, RecheckedClient
{
  alive = true;
  pingBucket = 0;
  readonly context: Context;
  #session: Session | null = null;
  /** Known before `session`, which may send missed messages while it opens. */
  #user = '';
  /** The quotas that the connection uses; null for apps with the API key, and after the end. */
  protected allowance: Allowance | null;
  /** The ephemeral messages that wait because the client reads too slowly; null if it has caught up. */
  #newestValues: NewestValues | null = null;
  /** Null until the node needs to know how far the client has read. */
  #progress: ReadProgress | null = null;
  protected isClosed = false;
  protected wantsHeartbeats = false;
  /** Seconds since the last message or heartbeat. */
  #quietTicks = 0;
  /** True from just before the session opens, which may already close the connection, until `logEnd`. */
  #mustLogEnd = false;
  /** Null unless the app chooses the user's channels. `reauthorized` resolves when the latest refresh has asked `authorize`. */
  #chosen: { readonly choice: Choice; readonly since: number; reauthorized?: Promise<unknown> } | null = null;

  constructor(context: Context, allowance: Allowance) {
    super(context.writes);
    this.context = context;
    this.allowance = allowance;
    context.pinger.add(this);
    context.stats.clientsAccepted++;
  }

  get user(): string {
    return this.#user;
  }

  /** The name of the transport, for operators. */
  abstract get transport(): string;
  abstract close(code: number, reason: string): void;
  abstract ping(): void;
  abstract onPingTimeout(): void;
  abstract shutDown(): void;
  abstract terminate(): void;
  protected abstract writeEntry(entry: Entry): void;
  protected abstract writeMessage(message: ServerMessage): void;
  protected abstract sendHeartbeat(): void;
  /** False if the client only reads, like a plain `EventSource`. What was written to it then counts as read. */
  protected abstract get answersPings(): boolean;
  /** The client's answer must be passed to `onPong`. */
  protected abstract writePing(number: number): void;

  /** @throws HalodError `bad-position` */
  protected openSession(access: Access, placement: SessionPlacement, address = this.allowance?.address ?? ''): Session {
    const { context } = this;
    const { user, grants, firstConnectedAt, info } = access;
    this.#user = user;
    this.#mustLogEnd = true;
    const request = { user, address, grants, firstConnectedAt, info, ...placement };
    const choice = choiceOf(access);
    if (choice !== undefined) this.#chosen = { choice, since: access.chosenSince ?? firstConnectedAt };
    this.#session = context.core.openSession(this, request, context.now());
    choice?.follow(this);
    context.expiry.add(this, access);
    if (!this.isClosed) context.rechecks.add(this, grants);
    return this.#session;
  }

  /** Null before the client is admitted, and after the end. */
  get session(): Session | null {
    return this.#session;
  }

  /** Delivers an entry. `wasMissed`: it comes from the history, so it is charged like an answer. */
  entry(entry: Entry, wasMissed: boolean): void {
    if (this.isClosed) return;
    const mustWait = entry.kind === 'ephemeral' && (Boolean(this.#newestValues?.bytes) || !this.#hasRoomForEphemeral);
    if (mustWait) this.#hold(entry);
    else this.#deliver(entry, wasMissed);
  }

  #deliver(entry: Entry, wasMissed: boolean): void {
    this.#quietTicks = 0;
    this.#newestValues?.onEntry(entry);
    this.context.stats.deliveries++;
    const queuedBefore = this.queuedBytes;
    try {
      this.writeEntry(entry);
      const bytes = this.queuedBytes - queuedBefore;
      if (wasMissed) this.chargeAnswer(bytes);
      else this.context.trend.onDelivery(entry.time);
      if (entry.kind === 'ephemeral') this.#countEphemeral(bytes);
      else this.#awaitReceipt(entry);
    } catch (error) {
      this.onUnexpectedError(error);
    }
  }

  #countEphemeral(bytes: number): void {
    if (!this.answersPings) return;
    this.#progress ??= new ReadProgress();
    if (this.#progress.onEphemeral(bytes, this.context.now())) this.pingBehindData();
  }

  #awaitReceipt(entry: Entry): void {
    const { unreached } = this.context;
    const receipt = unreached.receiptFor(this.#user, entry);
    if (receipt === undefined) return;
    if (!this.answersPings) return unreached.onReached(this.#user, receipt);
    this.#progress ??= new ReadProgress();
    this.#progress.addReceipt(receipt);
  }

  protected pingBehindData(): void {
    this.#progress ??= new ReadProgress();
    if (!this.isClosed) this.writePing(this.#progress.nextPing(this.context.now()));
  }

  /** For a transport that may lose the answer to a ping. */
  protected pingAgainAfter(ms: number): void {
    if (this.#progress !== null && this.#progress.unansweredSince + ms <= this.context.now()) this.pingBehindData();
  }

  /** The client has read everything before the ping with this number. */
  onPong(number: number): void {
    if (this.#progress === null) return;
    this.alive = true;
    const { unreached, now } = this.context;
    for (const receipt of this.#progress.onPong(number, now())) unreached.onReached(this.#user, receipt);
    this.#releaseValues();
    if (this.#progress.needsPing) this.pingBehindData();
  }

  /** `chargedBytes`: charged to the quotas in place of the answer's real size. */
  send(message: ServerMessage, chargedBytes?: number): void {
    if (this.isClosed) return;
    this.#newestValues?.onMessage(message);
    this.context.userLog.onSent(this.#user, message);
    if (message.type === 'gap') this.context.stats.channelGaps++;
    if (message.type === 'published')
      for (const outcome of message.results) if ('error' in outcome) this.context.stats.publishesRefused++;
    const queuedBefore = this.queuedBytes;
    try {
      this.writeMessage(message);
      if (message.type === 'connected') this.#announceChoice();
      if (message.type === 'history' || message.type === 'presence')
        this.chargeAnswer(chargedBytes ?? this.queuedBytes - queuedBefore);
    } catch (error) {
      this.onUnexpectedError(error);
    }
  }

  /** Answers count towards the quotas, because a few bytes may ask for megabytes. */
  protected chargeAnswer(bytes: number): void {
    this.allowance?.chargeWork(0, bytes);
  }

  /** First asks the client for a new token, and disconnects it if it brings none. */
  onTokenExpiry(isWarning: boolean): void {
    const error = new HalodError('unauthorized', 'the token has expired or is no longer accepted');
    if (isWarning) this.send({ type: 'error', error: error.toBody() });
    else this.closeWith(error);
  }

  onUnexpectedError(error: unknown): void {
    this.end(CLOSE.internal, `internal: ${this.context.boundary.handleError(error).message}`);
  }

  /** Closes the connection, and tells the client why. */
  protected closeWith(error: HalodError): void {
    this.end(closeCodeOf(error), error.message);
  }

  /** Closes the connection on the node's own initiative. */
  protected end(code: number, reason: string): void {
    if (this.isClosed) return;
    this.close(code, reason);
    // in a later turn, because `endSession` calls the core, which may still be running
    setImmediate(() => this.endSession());
  }

  /** Logs the first reason for which the connection of an identified client ends. `why`: a close code, or a word such as `silent`. */
  logEnd(why: number | string, reason: string): void {
    if (!this.#mustLogEnd) return;
    this.#mustLogEnd = false;
    this.context.userLog.onDisconnect(this.#user, why, reason);
  }

  onTick(): void {
    if (!this.wantsHeartbeats) return;
    this.#quietTicks++;
    if (this.#quietTicks < HEARTBEAT_TICKS) return;
    this.#quietTicks = 0;
    this.sendHeartbeat();
  }

  get #hasRoomForEphemeral(): boolean {
    return !this.isBehind && this.#progress?.hasRoom !== false;
  }

  #hold(entry: Entry): void {
    if (this.#newestValues === null) this.#releaseValuesSoon();
    this.#newestValues ??= new NewestValues();
    this.#newestValues.hold(entry, this.context.now());
  }

  #releaseValues(): void {
    while (!this.isGone() && this.#hasRoomForEphemeral) {
      const entry = this.#newestValues?.take();
      if (entry === undefined) return;
      this.#deliver(entry, false);
    }
  }

  #releaseValuesSoon(): void {
    const release = (): void => {
      this.#releaseValues();
      if (this.isGone() || this.#newestValues!.bytes === 0) {
        this.#newestValues = null;
      } else {
        this.context.backlog.update(this);
        this.#releaseValuesSoon();
      }
    };
    setTimeout(
      this.context.boundary.guard(release, () => this.terminate()),
      CATCH_UP_CHECK_MS,
    ).unref();
  }

  isGone(): boolean {
    return this.isClosed || this.#session === null;
  }

  refresh(done?: () => void): void {
    const { rechecks } = this.context;
    const inTurn = rechecks.turnsOf(this, { isUrgent: true });
    // a session that has missed a refresh calls this while it opens, before `session` is set
    if (this.session !== null) decisionsOf(this.session)?.onRefresh();
    const ask = async (): Promise<void> => {
      const session = this.session!;
      const decisions = decisionsOf(session);
      if (decisions === undefined && this.#chosen === null) return;
      if (decisions?.isOutdated) decisions.onRefresh();
      // the app may keep a role in `info`
      await Promise.all([
        this.#recheckLogin(session, inTurn),
        decisions && this.#applyAnswers(session, decisions.refresh(inTurn), inTurn),
      ]);
    };
    void rechecks.untilAnswered(this, () => this.isGone(), ask).then(done);
  }

  async recheck(inTurn: InTurn): Promise<void> {
    const session = this.session!;
    const [decisions, chosen] = [decisionsOf(session), this.#chosen];
    // `subscriptions` comes before `authorize`, so that a channel that it has added is not ended first
    const steps = [
      () => this.#recheckLogin(session, inTurn),
      async () => chosen && inTurn(() => chosen.choice.ask(chosen.since)),
      async () => decisions && this.#applyAnswers(session, decisions.recheck(inTurn), inTurn),
    ];
    // a failure was logged where the app was called, and the next round asks again
    for (const step of steps) if (!this.isGone()) await step().catch(() => undefined);
  }

  async #recheckLogin(session: Session, inTurn: InTurn): Promise<void> {
    const login = loginOf(session);
    const identity = login && (await inTurn(() => login.recheck()));
    if (this.isGone() || closeIfRevoked(session, this.context.core.permissions, this.context.now())) return;
    // the app's other hooks and presence get the new `info` when the client reconnects
    if (identity && identity.info !== session.info) this.end(CLOSE.draining, "the user's info has changed");
  }

  /** Ends the subscriptions that `authorize` has denied, even if it fails to decide about others. */
  async #applyAnswers(session: Session, answered: Promise<void>, inTurn: InTurn): Promise<void> {
    const settled = answered.catch(() => undefined);
    if (this.#chosen !== null) {
      this.#chosen.reauthorized = settled;
      await this.#endForbidden(session, inTurn);
    } else {
      await settled;
      // the same grants now hold the app's new decisions
      this.#ifCurrent(session, () => session.regrant(session.grants));
    }
    await answered;
  }

  #ifCurrent(session: Session, act: () => void): void {
    if (this.session === session) this.context.boundary.guard(act, () => this.terminate())();
  }

  async onChoice(): Promise<void> {
    const { session } = this;
    if (session === null || this.isClosed) return;
    try {
      this.subscribeToChosen(this.#chosen!.choice);
      if (session.state !== 'waiting') this.#announceChoice();
      session.announceRefresh();
    } catch (error) {
      return this.closeWith(this.context.boundary.handleError(error));
    }
    const { rechecks } = this.context;
    const endForbidden = (): Promise<void> => this.#endForbidden(session, rechecks.turnsOf(this, { isUrgent: true }));
    await endForbidden().catch(() => rechecks.untilAnswered(this.#chosen!, () => this.isGone(), endForbidden));
  }

  /** Subscribes and unsubscribes for a client that cannot act on the message `subscriptions`. */
  protected subscribeToChosen(_choice: Choice): void {}

  #announceChoice(): void {
    if (this.#chosen !== null) this.send(this.#chosen.choice.messageFor(this.#chosen.since));
  }

  /** The page may have subscribed to a formerly chosen channel itself, so `authorize` is asked before that ends. @throws HalodError */
  async #endForbidden(session: Session, inTurn: InTurn): Promise<void> {
    const { authorizer, core } = this.context;
    const forbidden = (): string[] =>
      session.readers().flatMap(({ channel }) => (core.permissions.maySubscribe(session, channel) ? [] : channel));
    await this.#chosen?.reauthorized;
    await askAll(forbidden(), (channel) => inTurn(async () => authorizer.ask(session, 'subscribe', [channel])));
    this.#ifCurrent(session, () => {
      session.followChoice();
      // the app has asked for this with its `refresh`, whereas `regrant` would warn of a refusal
      for (const channel of forbidden()) session.unsubscribeByApp(channel);
      session.regrant(session.grants);
    });
  }

  /** This runs within a step of the core, so it must be fast and not throw. */
  override flush(): void {
    try {
      if (this.#progress?.needsPing) this.pingBehindData();
      super.flush();
      if (this.waitingBytes > 0) this.context.backlog.update(this);
    } catch (error) {
      this.context.boundary.handleError(error);
      this.terminate();
    }
  }

  get waitingBytes(): number {
    return (this.socket?.writableLength ?? 0) + (this.#newestValues?.bytes ?? 0) + (this.#progress?.memoryBytes ?? 0);
  }

  get isInDebt(): boolean {
    return this.allowance?.isInDebt === true;
  }

  charge(messages: number): void {
    if (messages > 0) this.allowance?.chargeWork(messages, 0);
  }

  protected socketClosed(): void {
    this.logEnd('closed', 'the client closed the connection, or the network broke it');
    this.context.expiry.delete(this);
    this.context.backlog.delete(this);
    this.allowance?.release();
    this.allowance = null;
    this.endSession();
  }

  /** Notifies the core, at most once, that the connection is gone. Must not be called from a callback of the core. */
  protected endSession(): void {
    this.context.pinger.delete(this);
    this.context.rechecks.delete(this);
    this.#chosen?.choice.unfollow(this);
    const { session } = this;
    if (session === null) return;
    this.#session = null;
    try {
      session.onClosed(this.context.now());
    } catch (error) {
      this.context.boundary.handleError(error);
    }
  }
}
