/**
 * The pipeline for connections on which a client sends commands. It identifies and admits the client, asks the app, runs the publish
 * hook, charges the quotas and renews tokens, and keeps the order of the commands while it waits. A protocol turns its frames into
 * commands for `accept`, and each command into calls of `identify`, `request` and `renew`.
 */

import { plainError } from '../../../base/error-meanings.js';
import { CLOSE, HalodError } from '../../../base/errors.js';
import { isPromise } from '../../../base/is-promise.js';
import { LIMITS } from '../../../base/limits.js';
import { withAddedAge } from '../../../core/clients/session/publish-batch.js';
import type { ClientMessage, ClientMessageOf } from '../../../wire/messages.js';
import type { Access, Authenticator } from '../../access/auth/authenticator.js';
import { CONNECTING } from '../../access/auth/callers.js';
import type { PublishChecks } from '../../access/auth/publish-checks.js';
import type { Turns } from '../../access/auth/turns.js';
import { choiceOf } from '../../access/chosen/choice.js';
import type { Choices } from '../../access/chosen/choices.js';
import type { Intake } from '../../access/limits/intake.js';
import type { Pausable } from '../../access/limits/quota.js';
import type { Quotas } from '../../access/limits/quotas.js';
import { ClientConnection, type ConnectionContext, type SessionPlacement } from './connection.js';
import { mustRefuseAsStale } from './stale.js';
import { WaitingMessages } from './waiting-messages.js';

/** The connection whose frame is being read. One variable is enough for all, because reading a frame is not interrupted. */
let readingFrom: ClientConnection | null = null;
let messagesInFrame = 0;

/** From a client that has not published yet, a frame up to this size does not wait at the intake. */
const READER_FRAME_BYTES = 4_096;

/** The limit while the client's first token is being checked. One read of 64 KiB holds this many of the shortest JSON messages. */
const DEFERRED_COMMANDS_MAX = 4_096;

export interface PipelineContext extends ConnectionContext {
  readonly authenticator: Authenticator;
  readonly choices: Choices;
  readonly publishChecks: PublishChecks;
  readonly quotas: Quotas;
  readonly intake: Intake;
  /** Returns true once after a long stall of the event loop. Input that arrived meanwhile is too old to handle. */
  wasStalled(): boolean;
}

export abstract class ClientPipeline<Command, Context extends PipelineContext>
  extends ClientConnection<Context>
  implements Pausable
{
  /** The commands that have arrived during `waitFor`; null at other times. */
  #deferred: { readonly commands: Command[]; pausesAtNextFrame: boolean } | null = null;
  /** Null unless the app is being asked about a message. */
  #waitingForApp: WaitingMessages | null = null;
  /** The size of the frame that waits at the intake. */
  #bytesAtIntake = 0;
  /** Closes the connection of a client that does not identify itself in time. */
  #identifyTimer: NodeJS.Timeout | null = null;

  protected abstract get isPaused(): boolean;
  protected abstract allowLargeFrames(): void;
  abstract pause(): void;
  /** An implementation must check `mayRead` first. */
  abstract resume(): void;
  /** Calls `accept` for each command. @throws HalodError if the frame cannot be read, which closes the connection */
  protected abstract readFrame(data: Buffer, isBinary: boolean): void;
  protected abstract handle(command: Command): void;
  protected abstract isPublish(command: Command): boolean;

  /** Returns false if the frame must wait until a pause ends. Drops a frame that is too old because the process was stalled. */
  receive(data: Buffer, isBinary: boolean): boolean {
    this.alive = true;
    if (this.context.wasStalled()) return true;
    if (this.#deferred !== null) {
      this.pause();
      return false;
    }
    if (this.#pauseIfMustWait(data.length)) return false;
    readingFrom = this;
    messagesInFrame = 0;
    const queuedBefore = this.queuedBytes;
    try {
      // a client that has not answered the close frame yet may go on sending, and is charged for it
      if (!this.isClosed) this.readFrame(data, isBinary);
    } catch (error) {
      this.context.stats.badFrames++;
      this.closeWith(this.context.boundary.handleError(error));
    }
    const answerBytes = Math.max(0, this.queuedBytes - queuedBefore);
    this.allowance?.spend(this, Math.max(1, messagesInFrame), data.length + answerBytes);
    readingFrom = null;
    this.#waitingForApp?.countFrame(messagesInFrame, data.length);
    if (this.#waitingForApp?.isFull) this.pause();
    return true;
  }

  #pauseIfMustWait(frameBytes: number): boolean {
    const { intake, backlog } = this.context;
    // skip the quotas during the connection's turn at the intake, or it could alternate between the two waits forever
    if (!intake.hasTurn(this) && this.allowance?.pauseIfMustWait(this, this.session?.user ?? '')) return true;
    this.#bytesAtIntake = 0;
    // the frame is not parsed yet, so this is a guess
    const isPublisher = this.session !== null && (this.session.hasPublished || frameBytes > READER_FRAME_BYTES);
    if (!isPublisher || this.isClosed || intake.tryPass(frameBytes, this)) return false;
    this.pause();
    intake.wait(this, frameBytes);
    this.#bytesAtIntake = frameBytes;
    backlog.update(this);
    return true;
  }

  override get waitingBytes(): number {
    return super.waitingBytes + this.#bytesAtIntake;
  }

  protected override chargeAnswer(bytes: number): void {
    // `receive` charges the answers that are sent while it reads
    if (readingFrom !== this) super.chargeAnswer(bytes);
  }

  protected mayRead(): boolean {
    const isPausedByWaitFor = this.#deferred !== null && !this.#deferred.pausesAtNextFrame;
    if (isPausedByWaitFor || this.#waitingForApp?.isFull) return false;
    // spending nothing still pauses the connection for as long as its user or address has sent too much
    const isPausedByQuota = this.allowance?.spend(this, 0, 0);
    return !isPausedByQuota;
  }

  /** `messages`: how many the command counts as in the quotas. */
  protected accept(command: Command, messages = 1): void {
    if (this.isClosed) return;
    messagesInFrame += messages;
    if (this.#deferred === null) return this.handle(command);
    const { commands } = this.#deferred;
    // a client may publish and close without waiting, so its close frame must stay unread
    if (this.#deferred.pausesAtNextFrame && this.isPublish(command)) {
      this.#deferred.pausesAtNextFrame = false;
      this.pause();
    }
    // with a session no limit is needed, because only the rest of one frame is deferred
    if (this.session !== null || commands.length < DEFERRED_COMMANDS_MAX) commands.push(command);
    else this.closeWith(plainError('too-many'));
  }

  /**
   * Pauses the connection and defers its commands until `answer` settles. `pausesAtNextFrame` is for long waits,
   * because a paused socket would not show that the client has given up and disconnected.
   */
  waitFor<T>(
    answer: Promise<T>,
    proceed: (value: T) => void,
    refuse: (refusal: HalodError) => void,
    pausesAtNextFrame = false,
  ): void {
    const { boundary } = this.context;
    const commands: Command[] = [];
    const deferredAt = this.context.now();
    this.#deferred = { commands, pausesAtNextFrame };
    if (!pausesAtNextFrame) this.pause();
    const settle = (act: () => void): void => {
      if (commands.length > 0) this.closeIfStale(deferredAt);
      if (this.isClosed) return;
      this.#deferred = null;
      act();
      // they count as 0 messages, because they were charged when they arrived
      for (const command of commands) this.accept(command, 0);
      this.resume();
    };
    const fail = (refusal: HalodError): void => this.closeWith(refusal);
    answer.then(
      boundary.guard((value) => settle(() => proceed(value)), fail),
      boundary.guard((error: unknown) => settle(() => refuse(boundary.handleError(error))), fail),
    );
  }

  /**
   * Closes the connection if its input has waited since this time through a stall or a partition. The client
   * reconnects, and sends again what it still wants.
   */
  protected closeIfStale(since: number): void {
    if (mustRefuseAsStale(since, this.context)) this.end(CLOSE.draining, 'draining: this node was stalled or cut off');
  }

  /** Calls `onLate` unless `identify` is called in time. */
  protected expectIdentity(onLate: () => void): void {
    // timers run before input is read, and input may be paused, so the node may be the one that is late
    const check = (): void => {
      if (this.#identifyTimer !== timer || this.isClosed) return;
      if (this.isPaused && !this.isInDebt) timer.refresh();
      else onLate();
    };
    const timer = setTimeout(() => setImmediate(check), LIMITS.handshakeMs);
    this.#identifyTimer = timer;
  }

  /**
   * Checks who the client is. `proceed` must call `admit`. If `check` or `proceed` fails, `refuse` gets the error.
   * `chosenSince` is as in `Access`.
   */
  protected identify(
    check: () => Access | Promise<Access>,
    proceed: (access: Access) => void,
    refuse: (refusal: HalodError) => void,
    chosenSince?: number,
  ): void {
    clearTimeout(this.#identifyTimer ?? undefined);
    this.#identifyTimer = null;
    this.context.boundary.guard(() => {
      const access = this.context.choices.isEnabled ? this.#withChoice(check(), chosenSince) : check();
      // until its token is checked, a client may send only small frames, so the next one must stay unread
      if (isPromise(access)) this.waitFor(access, proceed, refuse, !this.context.authenticator.requiresTokens);
      else proceed(access);
    }, refuse)();
  }

  async #withChoice(identified: Access | Promise<Access>, chosenSince: number | undefined): Promise<Access> {
    const client = await identified;
    if (client.user === '') return client;
    this.#watchForDeparture();
    return this.#whenAppHasRoom(client.user, async () => {
      const access = this.context.choices.attachTo(client);
      await choiceOf(access)?.ask(chosenSince ?? access.firstConnectedAt);
      return chosenSince === undefined ? access : { chosenSince, ...access };
    });
  }

  /** Reads on during `waitFor`, as with `pausesAtNextFrame`, once the client is known. */
  #watchForDeparture(): void {
    const deferred = this.#deferred;
    if (deferred === null || deferred.commands.some((command) => this.isPublish(command))) return;
    this.allowLargeFrames();
    deferred.pausesAtNextFrame = true;
    this.resume();
  }

  /** For a client that is already identified, which goes before those that are not. @throws HalodError */
  #whenAppHasRoom<T>(user: string, ask: () => Promise<T>): Promise<T> {
    return this.context.hookCalls.run(ask, () => ({ source: user, isUrgent: true, isGone: () => this.isClosed }));
  }

  /** Counts the client towards the limits of its user, and opens its session. @throws HalodError */
  protected admit(access: Access, placement: SessionPlacement): void {
    this.context.authenticator.checkCaller(access, CONNECTING);
    const address = this.allowance?.address;
    this.allowance?.admit(access, 'connection');
    // Apps have no quotas. But without API keys every client looks like an app, and then each keeps its allowance,
    // which also divides each turn of the event loop fairly among the clients.
    if (access.grants.isApp && !this.context.authenticator.trustsEveryone) this.allowance = null;
    this.openSession(access, placement, address);
  }

  /** Replaces the client's token. `forbidden`, as for another user's token, closes the connection; `refuse` gets any other error. */
  protected renew(token: string, proceed: (access: Access) => void, refuse: (refusal: HalodError) => void): void {
    const { session, context } = this;
    if (session === null) return;
    const verify = (): Promise<Access> => context.authenticator.renew(session, token);
    // earlier messages need the permissions of the old token, and later ones may need those of the new one
    const earlierMessagesDone = this.#waitingForApp?.add(() => undefined);
    this.waitFor(
      earlierMessagesDone?.then(verify) ?? verify(),
      (access) => {
        context.expiry.add(this, access);
        proceed(access);
      },
      (refusal) => (refusal.code === 'forbidden' ? this.closeWith(refusal) : refuse(refusal)),
    );
  }

  /** Passes the message to the session, after the app has decided about it and about all earlier ones. A ping never waits. */
  request(message: ClientMessage): void {
    if (message.type === 'ping' || (this.#waitingForApp === null && !this.#needsApp(message)))
      return this.#toSession(message);
    const waiting = this.#waitingForApp ?? this.#beginWaiting();
    const arrivedAt = this.context.now();
    const decision = this.#askApp(message, waiting.appCalls);
    const finish = this.context.boundary.guard(
      (result: ClientMessage | HalodError) => {
        // `dropInput` has discarded the message
        if (this.#waitingForApp !== waiting) return;
        if (result instanceof HalodError) this.session?.refuse(message, result);
        else if (result.type !== 'publish') this.#toSession(result);
        else if (mustRefuseAsStale(arrivedAt, this.context)) this.session?.refuse(message, plainError('copies'));
        else this.#toSession({ ...result, messages: withAddedAge(result.messages, this.context.now() - arrivedAt) });
      },
      (refusal) => this.closeWith(refusal),
    );
    // a message that needed no decision on arrival is checked again, because a permission may have been revoked since
    void waiting.add(async () => finish(await (decision ?? this.#askApp(message, waiting.appCalls) ?? message)));
  }

  #beginWaiting(): WaitingMessages {
    const afterStep = (isNoLongerFull: boolean): void => {
      if (this.#waitingForApp !== waiting) return;
      if (waiting.isEmpty) this.#waitingForApp = null;
      if (isNoLongerFull && !this.isClosed) this.resume();
    };
    const waiting = new WaitingMessages(this.context.boundary.guard(afterStep, (refusal) => this.closeWith(refusal)));
    this.#waitingForApp = waiting;
    return waiting;
  }

  #needsApp(message: ClientMessage): boolean {
    const { session, context } = this;
    if (session === null) return false;
    if (message.type === 'publish') return context.publishChecks.isNeeded(session, message.messages);
    const isRead = message.type === 'subscribe' || message.type === 'history' || message.type === 'presence';
    const appDecides = session.grants.decisions !== undefined;
    return isRead && appDecides && !context.core.permissions.maySubscribe(session, message.channel);
  }

  /** Resolves with the message as it is to be handled, or with why the app could not decide. Null if there is nothing to ask. */
  #askApp(message: ClientMessage, appCalls: Turns): Promise<ClientMessage | HalodError> | null {
    if (!this.#needsApp(message)) return null;
    const session = this.session!;
    const { authorizer, publishChecks, boundary } = this.context;
    const refusalOf = (error: unknown): HalodError => boundary.handleError(error);
    if (message.type === 'publish')
      return publishChecks
        .check(session, message.messages, appCalls)
        .then((messages) => ({ ...message, messages }), refusalOf);
    const { channel } = message as ClientMessageOf<'subscribe' | 'history' | 'presence'>;
    // the decision is stored in the session's grants, so the session itself refuses a forbidden channel
    const decide = async (): Promise<unknown> => this.isClosed || authorizer.ask(session, 'subscribe', [channel]);
    return appCalls.run(channel, () => this.#whenAppHasRoom(session.user, decide)).then(() => message, refusalOf);
  }

  #toSession(message: ClientMessage): void {
    if (message.type === 'publish') {
      this.context.stats.publishesWs += message.messages.length;
      this.context.intake.charge(message.messages.length, 0);
    }
    this.session?.onMessage(message, this.context.now());
  }

  /** The node closes the connection, so nothing that still waits takes effect. */
  protected dropInput(): void {
    this.isClosed = true;
    this.#deferred = null;
    this.#waitingForApp = null;
  }

  /** The socket has closed. A client may publish and close without waiting, so what waits for the app still takes effect. */
  protected onInputEnded(): void {
    this.isClosed = true;
    clearTimeout(this.#identifyTimer ?? undefined);
    this.#deferred = null;
    this.context.quotas.turnBudget.delete(this);
    this.context.intake.delete(this);
    this.#bytesAtIntake = 0;
    if (this.#waitingForApp === null) this.socketClosed();
    else void this.#waitingForApp.add(() => this.socketClosed());
  }
}
