/**
 * Runs a subscription to a pattern, in the client and on an embedded node. It asks for one page after the other, and hands out an
 * item only when the application is ready for it, so the history on the nodes is its buffer.
 */

import { Batching } from '../base/batching.js';
import { HalodError } from '../base/errors.js';
import { remember } from '../base/remember.js';
import {
  comparePositions,
  itemsOf,
  PATTERN_WAIT_S,
  type PageAnswer,
  type PageQuestion,
} from '../wire/client/pattern-pages.js';
import { hasContent } from '../wire/message-kind.js';
import type { PatternGap, WireMessage } from '../wire/messages.js';
import type { PatternEvents, PatternOptions, PatternState } from '../wire/queries.js';
import { warnUnheard } from './backlog.js';
import { Dispatcher } from './dispatcher.js';
import { deletionOf } from './edits.js';
import { PatternKeys, type PatternValues } from './pattern-keys.js';

/** Pages that may wait for the application. */
const PAGES_MAX = 8;
/** The backoff after a failed request. It starts short, because a request also fails when the client merely moves to another node. */
const RETRY_MS = { first: 25, max: 1_000 };
/** How long other events may be held up by a message that has no receiver, before the application gets a warning. */
const UNCLAIMED_MS = 5_000;
/** After a partition a message may come twice. This many recent ones are recognised. */
const RECENT_MAX = 4_096;

/** The fields of a subscription that its reader keeps up to date. */
export interface PatternProgress {
  readonly match: string;
  readonly state: PatternState;
  position: string | undefined;
  closed: boolean;
  changedChannels?: ReadonlySet<string> | undefined;
}

export interface PatternHost {
  ask(request: PageQuestion): Promise<PageAnswer>;
  /** Returns false if there is no listener. It must not throw. */
  emit<K extends keyof PatternEvents>(event: K, value: PatternEvents[K]): boolean;
  hasListener(event: keyof PatternEvents): boolean;
  isForApplication(message: WireMessage): boolean;
  /** The pause between pages. `isBusy`: a pause would make the pages fewer and larger. */
  paceMs(isBusy: boolean): number;
  /** A page was added to `unread`. */
  onAppended?(): void;
}

/** The end of a page is an item too, because it moves the position. */
type Item = WireMessage | PatternGap | { readonly position: string };

type ItemEvent = 'message' | 'edited' | 'deleted' | 'ended' | 'gap';

export class PatternReader {
  readonly #progress: PatternProgress;
  readonly #host: PatternHost;
  readonly #dispatcher: Dispatcher<unknown>;
  /** The newest version of each recent message and edit, to recognise duplicates and outdated edits. */
  readonly #recent = new Map<string, string>();
  readonly #batching = new Batching();
  /** What the application has not received yet. The first item is being delivered. */
  readonly unread: Item[] = [];
  /** The ends of pages in `unread`. */
  #pages = 0;
  /** Where the next page begins. */
  #readUpTo = '';
  /** No further page is read until the application has received everything. */
  #isPaused = false;
  readonly #sleepers: (() => void)[] = [];
  /** With `start`: the position at which the subscription began. `start` asks only for what is kept, so earlier gaps are not errors. */
  #startPosition: string | undefined;
  #unclaimedTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(progress: PatternProgress, host: PatternHost) {
    this.#progress = progress;
    this.#host = host;
    this.#dispatcher = new Dispatcher({
      name: progress.match,
      emit: (event, value) => host.emit(event, value as never),
      hasListener: host.hasListener,
      onLoopWaiting: () => this.wake(),
      onLoopLeft: () => {
        // a loop gets one item at a time, so it leaves nothing unread
        this.#dispatcher.discardUnclaimed();
        this.wake();
      },
    });
  }

  start(options: PatternOptions): void {
    this.#read(options).catch((error: Error) => this.end(error));
  }

  /** Lets reading and delivery check whether they can continue, for example after a listener was added. */
  wake(): void {
    for (const resolve of this.#sleepers.splice(0)) resolve();
  }

  /** Removes the unread items after the first `count`. Once the application has received the others, they are read again. */
  pauseAfter(count: number): void {
    this.#isPaused = true;
    if (this.unread.splice(count).length > 0) this.#readUpTo = this.unread[count - 1]!.position;
    this.#pages = this.unread.filter(isPageEnd).length;
  }

  end(cause?: Error): void {
    // after the application has closed the subscription, a failed request no longer concerns it
    const error = this.#progress.closed ? undefined : cause;
    clearTimeout(this.#unclaimedTimer);
    this.#progress.closed = true;
    this.unread.length = 0;
    this.wake();
    this.#dispatcher.end(error);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<WireMessage, void, undefined> {
    for await (const message of this.#dispatcher.startLoop()) yield message;
  }

  /** Ends only with an error, which `#ask` also throws once the subscription is closed. */
  async #read({ after = 'now', state: wantsState }: PatternOptions): Promise<never> {
    const progress = this.#progress;
    const values = progress.state as PatternValues;
    const state = wantsState ? new PatternKeys(progress.match, values, (request) => this.#ask(request)) : undefined;
    if (after === 'start') this.#startPosition = (await this.#readPage('now')).position;
    this.#append(await this.#readPage(after));
    const position = after === 'now' ? this.#readUpTo : after;
    progress.position = position;
    await state?.load();
    this.#emitState(state, { isFirst: true });
    if (!progress.closed) this.#host.emit('subscribed', { position });
    void this.#deliver();
    for (;;) {
      while ((this.#isPaused || this.#pages > PAGES_MAX) && !progress.closed) {
        // the state stays current while the application takes no messages
        if (state) await state.follow(await this.#readPage(state.position, { wait: 1 }));
        else await this.#waitForWake();
        this.#emitState(state);
      }
      await this.#readNext(state);
    }
  }

  async #readNext(state: PatternKeys | undefined): Promise<void> {
    const after = this.#readUpTo;
    const page = await this.#readPage(after, { wait: PATTERN_WAIT_S });
    await state?.follow(page);
    this.#emitState(state);
    // `pauseAfter` may have gone back meanwhile
    if (after === this.#readUpTo) this.#append(page);
  }

  #append(page: PageAnswer): void {
    const { unread } = this;
    const items = itemsOf(page);
    // an empty page only moves the position, so it replaces the end of the previous one
    if (items.length === 0 && unread.length > 1 && isPageEnd(unread[unread.length - 1]!)) unread.pop();
    else this.#pages++;
    unread.push(...items, { position: page.position });
    this.#readUpTo = page.position;
    this.#host.onAppended?.();
    this.wake();
  }

  /** `wait`: for how many seconds the node may delay its answer while it has no message. */
  async #readPage(after: string, { wait = 0 } = {}): Promise<PageAnswer> {
    const batching = this.#batching;
    const pauseMs = batching.lastAt + this.#host.paceMs(batching.shouldPause) - performance.now();
    if (pauseMs > 0) await pause(pauseMs);
    const askedAt = performance.now();
    const page = await this.#ask({ channel: '', match: this.#progress.match, after, wait });
    const { length } = page.messages;
    // the round trip counts as part of the pause, so that a distant reader catches up no slower than it must
    batching.onBatch(length, length > 1 ? askedAt : performance.now());
    return page;
  }

  async #ask(request: PageQuestion): Promise<PageAnswer> {
    for (let retryMs = RETRY_MS.first; !this.#progress.closed; retryMs = Math.min(2 * retryMs, RETRY_MS.max)) {
      try {
        const page = await this.#host.ask(request);
        if (!this.#progress.closed) return page;
      } catch (error) {
        if (!(error as HalodError).retry) throw error;
        if (!this.#progress.closed) await pause(retryMs * (0.5 + Math.random()));
      }
    }
    throw new HalodError('bad-request', 'the subscription is closed');
  }

  #emitState(state: PatternKeys | undefined, { isFirst = false } = {}): void {
    const changed = state?.takeChanged();
    if (!changed || (changed.size === 0 && !isFirst) || this.#progress.closed) return;
    this.#progress.changedChannels = changed;
    this.#host.emit('state', this.#progress.state);
  }

  async #deliver(): Promise<void> {
    const progress = this.#progress;
    while (!progress.closed) {
      const [item] = this.unread;
      if (item === undefined) {
        this.#isPaused = false;
        this.wake();
        await this.#waitForWake();
      } else if (isPageEnd(item)) {
        progress.position = item.position;
        this.unread.shift();
        this.#pages--;
        this.wake();
      } else {
        const event = this.#recordAndClassify(item);
        if (event === 'message' && !this.#dispatcher.hasReceiver) this.#warnLaterIfUnclaimed();
        while (event && !progress.closed && !this.#isReadyFor(event)) await this.#waitForWake();
        if (progress.closed) return;
        progress.position = item.position;
        this.unread.shift();
        if ('reason' in item) this.#emitGap(item);
        else if (event) this.#emit(event, item);
      }
    }
  }

  /** Records the item as seen. Returns its event, or undefined if the item is a duplicate or not for the application. */
  #recordAndClassify(item: WireMessage | PatternGap): ItemEvent | undefined {
    if ('reason' in item) return 'gap';
    if (item.erased || !this.#host.isForApplication(item)) return undefined;
    // an ordinary message has no version, and any constant makes its second arrival a duplicate
    const { channel, user, id, time, replaces, version = '1' } = item;
    const name = `${channel}\n${user}\n${replaces ?? `${id}\n${time}`}`;
    if (version <= (this.#recent.get(name) ?? '')) return undefined;
    if (item.keep !== false) remember(this.#recent, name, version, RECENT_MAX);
    if (item.delete) return 'deleted';
    if (replaces) return 'edited';
    return hasContent(item) ? 'message' : 'ended';
  }

  /** Messages wait for the first listener or loop, and everything waits for the loops that are busy. */
  #isReadyFor(event: ItemEvent): boolean {
    if (this.#dispatcher.hasBusyLoop) return false;
    const needsReceiver = event === 'message' || (event === 'gap' && !this.#host.hasListener('gap'));
    return !needsReceiver || this.#dispatcher.hasReceiver;
  }

  #warnLaterIfUnclaimed(): void {
    this.#unclaimedTimer ??= setTimeout(() => {
      const waiting = (['edited', 'deleted', 'ended'] as const).find((event) => this.#host.hasListener(event));
      if (waiting === undefined || this.#dispatcher.hasReceiver) return;
      const text = `the event ${waiting} waits behind a message that nobody takes; add a listener for message, or a loop`;
      warnUnheard(new Error(text), this.#progress.match);
    }, UNCLAIMED_MS);
  }

  #emit(event: ItemEvent, message: WireMessage): void {
    if (event === 'deleted') this.#host.emit(event, { channel: message.channel, ...deletionOf(message) });
    else if (event !== 'ended') this.#dispatcher.push({ message });
    if (message.end) this.#host.emit('ended', message);
  }

  #emitGap(gap: PatternGap): void {
    const isExpected = this.#startPosition !== undefined && comparePositions(gap.position, this.#startPosition) <= 0;
    if (isExpected) this.#dispatcher.emitOrWarn(gap);
    else this.#dispatcher.push({ gap });
  }

  #waitForWake(): Promise<void> {
    return new Promise((resolve) => this.#sleepers.push(resolve));
  }
}

function isPageEnd(item: Item): item is Exclude<Item, WireMessage | PatternGap> {
  return !('channel' in item);
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
