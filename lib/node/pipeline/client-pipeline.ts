/**
 * The pipeline for connections on which a client sends commands. It identifies and admits the client, asks the app, runs the publish
 * hook, charges the quotas and renews tokens, and keeps the order of the commands while it waits. A protocol turns its frames into
 * commands for `accept`, and each command into calls of `identify`, `request` and `renew`.
 */

import { plainError } from '../../base/error-meanings.js';
import { CLOSE, HalodError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { withAddedAge } from '../../core/clients/session/publish-batch.js';
import type { ClientMessage, ClientMessageOf } from '../../wire/messages.js';
import type { Access } from '../auth/authenticator.js';
import { CONNECTING } from '../auth/callers.js';
import type { Turns } from '../auth/turns.js';
import type { Pausable } from '../limits/quota.js';
import { ClientConnection, type SessionPlace } from './connection.js';
import { outlastsRefusals } from './stale.js';
import { WaitingMessages } from './waiting-messages.js';

/** The connection whose frame is being read. One variable is enough for all, because reading a frame is not interrupted. */
let readingFrom: ClientConnection | null = null;
/** Number of messages in the current frame. */
let messagesRead = 0;

/** Commands that may wait while a token is being checked: one read of 64 KiB holds this many of the shortest JSON messages. */
const DEFERRED_COMMANDS_MAX = 4_096;

export abstract class ClientPipeline<Command> extends ClientConnection implements Pausable {
  /** The commands that have arrived during `waitFor`; null at other times. */
  #deferred: { readonly commands: Command[]; readonly isLong: boolean } | null = null;
  /** Null unless the app is being asked about a message. */
  #waiting: WaitingMessages | null = null;
  /** Closes the connection of a client that does not identify itself in time. */
  #identifyTimer: NodeJS.Timeout | null = null;

  abstract pause(): void;
  /** An implementation must check `mayRead` first. */
  abstract resume(): void;
  /** Calls `accept` for each command. @throws HalodError if the frame cannot be read, which closes the connection */
  protected abstract readFrame(data: Buffer, isBinary: boolean): void;
  protected abstract handle(command: Command): void;

  /** Returns false if the frame must wait until a pause ends. Drops a frame that is too old because the process was stalled. */
  receive(data: Buffer, isBinary: boolean): boolean {
    this.alive = true;
    if (this.context.wasStalled()) return true;
    if (this.#deferred !== null) {
      this.pause();
      return false;
    }
    if (this.allowance?.pauseIfMustWait(this, this.session?.user ?? '')) return false;
    readingFrom = this;
    messagesRead = 0;
    const queuedBefore = this.queuedBytes;
    try {
      // a client that has not answered the close frame yet may go on sending, and is charged for it
      if (!this.isClosed) this.readFrame(data, isBinary);
    } catch (error) {
      this.context.stats.badFrames++;
      this.closeWith(this.context.boundary.handleError(error));
    }
    const answered = Math.max(0, this.queuedBytes - queuedBefore);
    this.allowance?.spend(this, Math.max(1, messagesRead), data.length + answered);
    readingFrom = null;
    this.#waiting?.onFrame(messagesRead, data.length);
    if (this.#waiting?.isFull) this.pause();
    return true;
  }

  protected override chargeAnswer(bytes: number): void {
    // `receive` charges the answers that are sent while it reads
    if (readingFrom !== this) super.chargeAnswer(bytes);
  }

  /** False during a short `waitFor`, while too much waits for the app, and while the user or the address has sent too much. */
  protected mayRead(): boolean {
    return (this.#deferred?.isLong ?? true) && !this.#waiting?.isFull && this.allowance?.spend(this, 0, 0) !== true;
  }

  /** `messages`: how many the command counts as in the quotas. */
  protected accept(command: Command, messages = 1): void {
    if (this.isClosed) return;
    messagesRead += messages;
    if (this.#deferred === null) this.handle(command);
    // with a session, only the rest of one frame is deferred, and its size is limited
    else if (this.session !== null || this.#deferred.commands.length < DEFERRED_COMMANDS_MAX)
      this.#deferred.commands.push(command);
    else this.closeWith(plainError('too-many'));
  }

  /**
   * Defers the following commands until `answer` settles. `isLong`: the client may disconnect meanwhile. A paused
   * socket would not show that, so the connection is then only paused when another frame arrives.
   */
  waitFor<T>(
    answer: Promise<T>,
    proceed: (value: T) => void,
    refuse: (refusal: HalodError) => void,
    isLong = false,
  ): void {
    const { boundary } = this.context;
    const commands: Command[] = [];
    const deferredAt = this.context.now();
    this.#deferred = { commands, isLong };
    if (!isLong) this.pause();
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
    if (outlastsRefusals(since, this.context)) this.end(CLOSE.draining, 'draining: this node was stalled or cut off');
  }

  /** Calls `onLate` unless `identify` is called in time. */
  protected expectIdentity(onLate: () => void): void {
    this.#identifyTimer = setTimeout(onLate, LIMITS.handshakeMs);
  }

  /** Checks who the client is. `proceed` must call `admit`. If `check` or `proceed` fails, `refuse` gets the error. */
  protected identify(
    check: () => Access | Promise<Access>,
    proceed: (access: Access) => void,
    refuse: (refusal: HalodError) => void,
  ): void {
    clearTimeout(this.#identifyTimer ?? undefined);
    this.#identifyTimer = null;
    this.context.boundary.guard(() => {
      const access = check();
      if (access instanceof Promise) this.waitFor(access, proceed, refuse);
      else proceed(access);
    }, refuse)();
  }

  /** Counts the client towards the limits of its user, and opens its session. @throws HalodError */
  protected admit(access: Access, place: SessionPlace): void {
    this.context.authenticator.checkCaller(access, CONNECTING);
    const address = this.allowance?.address;
    this.allowance?.admit(access, 'connection');
    // Apps have no quotas. But without API keys every client looks like an app, so all keep their allowance, which
    // shares out the time of a turn.
    if (access.grants.isApp && !this.context.authenticator.trustsEveryone) this.allowance = null;
    this.openSession(access, place, address);
  }

  /** Replaces the client's token. `refuse` gets the error if the client may go on with its old one. */
  protected renew(token: string, proceed: (access: Access) => void, refuse: (refusal: HalodError) => void): void {
    const { session, context } = this;
    if (session === null) return;
    const verify = (): Promise<Access> => context.authenticator.renew(session, token);
    // earlier messages need the permissions of the old token, and later ones may need those of the new one
    this.waitFor(
      this.#waiting?.add(() => undefined).then(verify) ?? verify(),
      (access) => {
        context.expiry.add(this, access);
        proceed(access);
      },
      (refusal) => (refusal.code === 'forbidden' ? this.closeWith(refusal) : refuse(refusal)),
    );
  }

  /** Passes the message to the session, after the app has decided about it and about all earlier ones. */
  request(message: ClientMessage): void {
    if (message.type === 'ping' || (this.#waiting === null && !this.#needsApp(message))) return this.#perform(message);
    const waiting = this.#waiting ?? this.#beginWaiting();
    const arrivedAt = this.context.now();
    const check = this.#ask(message, waiting.turns);
    const finish = this.context.boundary.guard(
      (result: ClientMessage | HalodError) => {
        if (this.#waiting !== waiting) return;
        if (result instanceof HalodError) this.session?.refuse(message, result);
        else if (result.type !== 'publish') this.#perform(result);
        else if (outlastsRefusals(arrivedAt, this.context)) this.session?.refuse(message, plainError('copies'));
        else this.#perform({ ...result, messages: withAddedAge(result.messages, this.context.now() - arrivedAt) });
      },
      (refusal) => this.closeWith(refusal),
    );
    // what the app had allowed may have been revoked while the message waited
    void waiting.add(async () => finish(await (check ?? this.#ask(message, waiting.turns) ?? message)));
  }

  #beginWaiting(): WaitingMessages {
    const onProgress = (hasRoomAgain: boolean): void => {
      if (this.#waiting !== waiting) return;
      if (waiting.isEmpty) this.#waiting = null;
      if (hasRoomAgain && !this.isClosed) this.resume();
    };
    const waiting = new WaitingMessages(this.context.boundary.guard(onProgress, (refusal) => this.closeWith(refusal)));
    this.#waiting = waiting;
    return waiting;
  }

  #needsApp(message: ClientMessage): boolean {
    const { session, context } = this;
    if (session === null) return false;
    if (message.type === 'publish') return context.publishChecks.isNeeded(session, message.messages);
    const reads = message.type === 'subscribe' || message.type === 'history' || message.type === 'presence';
    if (!reads || session.grants.decisions === undefined) return false;
    return !context.core.permissions.maySubscribe(session, message.channel);
  }

  /** Resolves with the message as it is to be handled, or with why the app could not decide. Null if there is nothing to ask. */
  #ask(message: ClientMessage, turns: Turns): Promise<ClientMessage | HalodError> | null {
    if (!this.#needsApp(message)) return null;
    const session = this.session!;
    const { authorizer, publishChecks, boundary } = this.context;
    const refusalOf = (error: unknown): HalodError => boundary.handleError(error);
    if (message.type === 'publish')
      return publishChecks
        .check(session, message.messages, turns)
        .then((messages) => ({ ...message, messages }), refusalOf);
    const { channel } = message as ClientMessageOf<'subscribe' | 'history' | 'presence'>;
    // if the app forbids the channel, the session refuses the message
    const decide = async (): Promise<unknown> => this.isClosed || authorizer.ask(session, 'subscribe', [channel]);
    return turns.run(channel, decide).then(() => message, refusalOf);
  }

  #perform(message: ClientMessage): void {
    if (message.type === 'publish') this.context.stats.publishesWs += message.messages.length;
    this.session?.onMessage(message, this.context.now());
  }

  /** The node closes the connection, so nothing that still waits takes effect. */
  protected dropInput(): void {
    this.isClosed = true;
    this.#deferred = null;
    this.#waiting = null;
  }

  /** The socket has closed. A client may publish and close without waiting, so what waits for the app still takes effect. */
  protected onInputEnded(): void {
    this.isClosed = true;
    clearTimeout(this.#identifyTimer ?? undefined);
    this.#deferred = null;
    this.context.quotas.turnBudget.delete(this);
    if (this.#waiting === null) this.socketClosed();
    else void this.#waiting.add(() => this.socketClosed());
  }
}
