/**
 * One run of a source on this node. Each batch is first stored in the cluster as a checkpoint, together with the position after it, and
 * only then published. So wherever this run stops, the next one can finish the batch without the source, and with the
 * same sequence numbers.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { NodeOptions } from '../../../config/options.js';
import type { Source } from '../../../config/source.js';
import { isLive, type Member } from '../../../core/cluster/membership/types.js';
import type { PublishContext } from '../publish.js';
import { type Checkpoint, Checkpoints, INLINE_BYTES_MAX, type SourceProgress } from './checkpoints.js';
import { DeadLetters } from './dead-letters.js';
import type { SourceMessage } from './message.js';
import { NumberedPublisher, type Unpublished } from './numbered-publisher.js';
import { PositionKeeper } from './position-keeper.js';
import { type Item, ReadAhead } from './read-ahead.js';
import type { SourceStatus } from './status.js';

/** After this time without entries, a checkpoint records that the last batch is complete. */
const IDLE_MS = 250;
const FIRST_SAVE_CHECK_MS = 20;
const STATUS_INTERVAL_MS = 500;
/** A stop waits this long for the last position to be saved in the queue. */
const LAST_SAVE_MS = 3_000;

export interface SourceContext extends PublishContext {
  readonly options: NodeOptions;
}

export interface RunListener {
  /** The text of an error or report, as operators may see it. */
  describe(error: unknown): string;
  /** Warnings of the same `kind` count as repetitions. */
  warn(text: string, kind: string): void;
}

export class SourceRun {
  readonly #context: SourceContext;
  readonly #name: string;
  readonly #listener: RunListener;
  readonly #stopped = new AbortController();
  readonly #checkpoints: Checkpoints;
  readonly #deadLetters: DeadLetters;
  readonly #reader: ReadAhead;
  readonly #publisher: NumberedPublisher;
  /** Undefined if the queue keeps no position. */
  readonly #keeper: PositionKeeper | undefined;
  readonly #needsStore: boolean;
  /** Resolves once the keeper has saved its last position. */
  #keeping: Promise<void> | undefined;
  #publishing: Promise<void> | undefined;
  #stopping: Promise<void> | undefined;
  #progress: SourceProgress = { skipped: 0, losses: 0, notice: null };
  #inFlight = 0;
  /** Why the cluster does not accept the messages in flight; null while it does. */
  #waitingReason: string | null = null;

  constructor(context: SourceContext, source: Source, listener: RunListener) {
    const { signal } = this.#stopped;
    this.#context = context;
    this.#name = source.name;
    this.#listener = listener;
    this.#needsStore = source.needsStore === true;
    this.#checkpoints = new Checkpoints(context, source.name);
    const { messageSize } = context.options;
    this.#deadLetters = new DeadLetters(source, messageSize, (why) => listener.describe(why));
    this.#reader = new ReadAhead(source, messageSize, this.#deadLetters, signal);
    const onWaiting = (why: string): void => {
      this.#waitingReason = why;
    };
    this.#publisher = new NumberedPublisher(context, { onWaiting }, signal);
    this.#keeper =
      source.openStore &&
      new PositionKeeper(source.openStore, {
        isQueueFailing: () => this.#reader.failure !== null,
        describe: (error) => listener.describe(error),
        warn: (text) => listener.warn(text, text),
      });
  }

  get status(): SourceStatus {
    const { failure, hasAnswered, lag, caveat } = this.#reader;
    const { skipped, losses, notice } = this.#progress;
    let state: SourceStatus['state'] = hasAnswered ? 'running' : 'starting';
    if (this.#waitingReason !== null) state = 'waiting';
    else if (failure !== null) state = 'retrying';
    const remarks = [notice, caveat, this.#keeper?.caveat].filter(Boolean).join('. ') || null;
    const error = this.#waitingReason ?? (failure === null ? remarks : this.#listener.describe(failure));
    const node = this.#context.core.id;
    return { name: this.#name, node, state, lag: lag === null ? null : lag + this.#inFlight, error, skipped, losses };
  }

  get isStopped(): boolean {
    return this.#stopped.signal.aborted;
  }

  /** Never resolves. Rejects once the run is stopped, or a checkpoint cannot be stored. */
  async run(): Promise<void> {
    this.#keeping = this.#keeper?.run();
    const last = await this.#checkpoints.open(this.status);
    if (last === undefined) this.#checkIsNew();
    else this.#progress = { position: last.position, skipped: last.skipped, losses: last.losses, notice: last.notice };
    const onFailure = (): void =>
      this.#listener.warn(`${this.#listener.describe(this.#reader.failure)}; trying again`, 'failure');
    await Promise.all([
      this.#reader.run(this.#progress.position, onFailure),
      this.#keepPublishing(last ?? this.#checkpointOf([])),
      this.#keepReporting(),
    ]);
  }

  /** Stops at once. Resolves when the queue has the position after the last batch, or has not answered in time. */
  stop(): Promise<void> {
    this.#stopped.abort();
    this.#stopping ??= this.#keeper === undefined ? Promise.resolve() : this.#saveLast(this.#keeper);
    return this.#stopping;
  }

  async #saveLast(keeper: PositionKeeper): Promise<void> {
    const { promise: timedOut, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, LAST_SAVE_MS);
    // the messages that were sent may still be stored
    await Promise.race([Promise.allSettled([this.#publishing]), timedOut]);
    keeper.finish();
    await Promise.race([this.#keeping, timedOut]);
    clearTimeout(timer);
    keeper.giveUp();
  }

  /** Throws if a checkpoint may exist on failed nodes, because reading from the beginning would repeat the whole queue. */
  #checkIsNew(): void {
    const { nodes, copies } = this.#context.core.cluster();
    const failed = nodes.filter(({ state }) => state === 'failed').length;
    if (failed >= copies)
      throw new Error(`${failed} failed nodes may have the position; waiting until they are back or forgotten`);
  }

  async #keepPublishing(first: Checkpoint): Promise<never> {
    await this.#publishBatch(first);
    if (this.#needsStore) await this.#awaitFirstSave(this.#keeper!);
    for (let isLastCheckpointEmpty = false; ;) {
      const items = await this.#reader.take(IDLE_MS);
      if (items.length === 0 && isLastCheckpointEmpty) continue;
      while (this.#isClusterStopping()) await delay(IDLE_MS, undefined, { signal: this.#stopped.signal });
      const messages = this.#advance(items);
      await this.#publishBatch(this.#checkpointOf(messages));
      isLastCheckpointEmpty = messages.length === 0;
    }
  }

  /** No entry is read into a batch until the queue has shown that it keeps the position. */
  async #awaitFirstSave(keeper: PositionKeeper): Promise<void> {
    while (this.#progress.position === undefined) {
      const items = await this.#reader.take(IDLE_MS, 1);
      if (items.length > 0) await this.#publishBatch(this.#checkpointOf(this.#advance(items)));
    }
    while (!keeper.hasSaved) {
      this.#waitingReason = keeper.caveat ?? null;
      await delay(FIRST_SAVE_CHECK_MS, undefined, { signal: this.#stopped.signal });
    }
    this.#waitingReason = null;
  }

  /** If no node stays, none could finish a batch, and the queue's copy of the position would be left behind it. */
  #isClusterStopping(): boolean {
    const { core } = this.#context;
    const stays = (member: Member): boolean => isLive(member) && member.record.state !== 'draining';
    return core.state === 'draining' && !core.membership.members().some(stays);
  }

  /** Moves the position past the items, and returns their messages and dead letters. */
  #advance(items: readonly Item[]): SourceMessage[] {
    const messages: SourceMessage[] = [];
    for (const item of items) {
      if ('messages' in item) for (const message of item.messages) messages.push(message);
      if (item.type === 'skipped') this.#onSkipped(item.id, item.why);
      else if (item.type === 'lost') this.#onLost(item.text);
    }
    if (items.length > 0) this.#progress = { ...this.#progress, position: items.at(-1)!.after.position };
    return messages;
  }

  #checkpointOf(messages: readonly SourceMessage[]): Checkpoint {
    return { ...this.#progress, ...this.#publisher.assignNumbers(messages) };
  }

  #publishBatch(checkpoint: Checkpoint): Promise<void> {
    this.#publishing = this.#publish(checkpoint).then(() => this.#keeper?.onPublished(checkpoint.position));
    return this.#publishing;
  }

  async #publish(checkpoint: Checkpoint): Promise<void> {
    this.#stopped.signal.throwIfAborted();
    this.#inFlight = new Set(checkpoint.messages.map(({ id }) => id)).size;
    await this.#checkpoints.save(checkpoint);
    const left = await this.#publisher.publish(checkpoint);
    this.#inFlight = 0;
    this.#waitingReason = null;
    if (left.length > 0) await this.#publish(this.#checkpointOf(this.#withDeadLetters(left)));
  }

  /**
   * Replaces refused messages with their dead letters, and drops refused dead letters. The first letter is truncated to
   * fit into the checkpoint. If a later letter does not fit, its message is sent again, and replaced after the next refusal.
   */
  #withDeadLetters(left: readonly Unpublished[]): SourceMessage[] {
    let roomBytes = INLINE_BYTES_MAX - this.#checkpoints.bytesOf(left.map(({ message }) => message));
    let isFirst = true;
    let isFull = false;
    return left.flatMap(({ message, refusal }) => {
      if (refusal === undefined) return message;
      if (message.channel === this.#deadLetters.channel) {
        this.#onLetterRefused(JSON.parse(message.json).id, refusal);
        return [];
      }
      if (isFull) return message;
      const freeBytes = roomBytes + this.#checkpoints.bytesOf([message]);
      const letter = this.#deadLetters.ofMessage(message, refusal, isFirst ? freeBytes : INLINE_BYTES_MAX);
      const letterBytes = this.#checkpoints.bytesOf([letter]);
      isFirst = false;
      isFull = letterBytes > freeBytes;
      if (isFull) return message;
      roomBytes = freeBytes - letterBytes;
      this.#onSkipped(message.id, refusal);
      return letter;
    });
  }

  #onSkipped(id: string, why: string): void {
    const text = this.#listener.describe(`skipped the entry ${id}: ${why}`);
    const notice = `${text}; its dead letter goes to ${this.#deadLetters.channel}`;
    this.#progress = { ...this.#progress, notice, skipped: this.#progress.skipped + 1 };
    this.#listener.warn(notice, 'skipped');
  }

  /** The entry was counted when its dead letter was made. */
  #onLetterRefused(id: string, why: string): void {
    const notice = `${this.#deadLetters.channel} refused the dead letter ${id}: ${this.#listener.describe(why)}`;
    this.#progress = { ...this.#progress, notice };
    this.#listener.warn(notice, 'refused letter');
  }

  #onLost(text: string): void {
    const notice = this.#listener.describe(text);
    this.#progress = { ...this.#progress, notice, losses: this.#progress.losses + 1 };
    // each distinct loss is logged, whereas skipped entries count as repetitions of one warning
    this.#listener.warn(notice, notice);
  }

  /** Stores the status whenever it has changed, so that every node can show it. */
  async #keepReporting(): Promise<never> {
    for (let saved = '', hadCaveat = false; ;) {
      await delay(STATUS_INTERVAL_MS, undefined, { signal: this.#stopped.signal });
      const { caveat } = this.#reader;
      if (caveat !== undefined && !hadCaveat) this.#listener.warn(caveat, 'caveat');
      hadCaveat = caveat !== undefined;
      const { status } = this;
      if (JSON.stringify(status) !== saved) await this.#checkpoints.saveStatus(status);
      saved = JSON.stringify(status);
    }
  }
}
