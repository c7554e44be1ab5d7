/**
 * Passes the messages of a frame or request to `authorize` and to the publish hook. However slow the app is, the client
 * gets an answer before it would retry. If it does retry a message at this node, the hook is not called again.
 */

import { isDeepStrictEqual } from 'node:util';
import { plainError } from '../../../base/error-meanings.js';
import { HalodError } from '../../../base/errors.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import type { Permissions } from '../../../core/clients/access/permissions.js';
import { publishForbidden } from '../../../core/clients/access/refusal-reason.js';
import type { ClientAccess } from '../../../core/clients/access/revocations.js';
import { accountOf, checkMayEnd, checkMayWriteChunk, senderOf } from '../../../core/delivery/grants.js';
import { FairShares } from '../../../core/runtime/memory/fair-shares.js';
import { isEnd } from '../../../wire/message-kind.js';
import type { PublishItem } from '../../../wire/messages.js';
import { checkChannel, checkId } from '../../../wire/names.js';
import type { Authorizer } from './authorizer.js';
import type { PublishHook } from './publish-hook.js';
import type { Turns } from './turns.js';

/** The memory for remembered verdicts. Each verdict counts as its message's data plus `VERDICT_BYTES`. */
const REMEMBERED_BYTES_MAX = 16 * 1024 * 1024;
const VERDICT_BYTES = 1_000;
/** The memory for messages that wait for the app. Each counts as its data plus `WAITING_MESSAGE_BYTES`, mostly for promises. */
const WAITING_BYTES_MAX = 48 * 1024 * 1024;
const WAITING_MESSAGE_BYTES = 3_000;
const HOW_TO_STOP =
  'a user cannot end a stream with data of their own; to stop it, publish "stopped" with end: "error"';

interface CheckContext {
  readonly core: { readonly permissions: Pick<Permissions, 'mayPublish'> };
  readonly authorizer: Pick<Authorizer, 'ask'>;
  readonly publishHook: PublishHook;
  now(): number;
}

type Client = ClientAccess & { readonly info?: string | undefined };

/** `checked` is the message as it is to be stored, or has an `error`. */
interface Verdict {
  readonly sent: PublishItem;
  readonly checked: PublishItem;
}

/** The state shared by the messages of one frame or request. */
interface Batch {
  readonly client: Client;
  readonly arrivedAt: number;
  /** When `authorize` last answered; at first `arrivedAt`. */
  authorizedAt: number;
  readonly askedChannels: Set<string>;
  /** Set when a message fails with a retryable error. The later messages then fail too, so that the retry keeps their order. */
  failure?: HalodError;
}

export class PublishChecks {
  readonly #context: () => CheckContext;
  readonly #mayBeStopped: (channel: string) => Promise<boolean>;
  /**
   * The last message being checked, by user, channel and publisher session (or message id, without a session). It orders
   * the checks across batches, because over HTTP one session's messages come in several requests.
   */
  readonly #lastPending = new Map<string, Promise<Verdict>>();
  /**
   * Verdicts that are kept for as long as the client may retry. There are two kinds of keys:
   * - `key`, as in `#lastPending`: the session's last message, if it failed;
   * - `key + seq`: a message that the hook accepted.
   */
  readonly #remembered = new Map<string, Verdict>();
  readonly #rememberedBytes = new FairShares(REMEMBERED_BYTES_MAX);
  readonly #waitingBytes = new FairShares(WAITING_BYTES_MAX);

  constructor(context: () => CheckContext, mayBeStopped: (channel: string) => Promise<boolean>) {
    this.#mayBeStopped = mayBeStopped;
    this.#context = context;
  }

  isNeeded(client: Client, items: readonly PublishItem[]): boolean {
    const { publishHook, core } = this.#context();
    if (publishHook.appliesTo(client)) return true;
    if (!client.grants.isApp && items.some(({ kind }) => isEnd(kind))) return true;
    const appDecides = client.grants.decisions !== undefined;
    return appDecides && !items.every(({ channel }) => core.permissions.mayPublish(client, channel));
  }

  /** The messages as they are to be stored; a refused one has an `error`. */
  async check(client: Client, items: readonly PublishItem[], appCalls: Turns): Promise<PublishItem[]> {
    const account = accountOf(client.user, client.grants);
    // a message to many channels has its data only once
    const dataBytes = items.reduce((sum, { data }, i) => sum + (data === items[i - 1]?.data ? 0 : data.length), 0);
    const bytes = dataBytes + items.length * WAITING_MESSAGE_BYTES;
    if (!this.#waitingBytes.admits(account, bytes)) {
      const error = new HalodError('overloaded', 'too many messages are waiting for the application; try again');
      return items.map((item) => ({ ...item, error: item.error ?? error }));
    }
    const arrivedAt = this.#context().now();
    const batch: Batch = { client, arrivedAt, authorizedAt: arrivedAt, askedChannels: new Set() };
    this.#waitingBytes.add(account, bytes);
    try {
      const verdicts = await Promise.all(items.map((item) => this.#enqueue(batch, item, appCalls)));
      return verdicts.map(({ checked }) => checked);
    } finally {
      this.#waitingBytes.add(account, -bytes);
    }
  }

  #enqueue(batch: Batch, sent: PublishItem, appCalls: Turns): Promise<Verdict> {
    const sessionOrId = sent.publisher ?? sent.id;
    const key = JSON.stringify([batch.client.user, sent.channel, sessionOrId]);
    const previous = this.#lastPending.get(key) ?? this.#remembered.get(key);
    this.#remembered.delete(key);
    const judge = async (): Promise<Verdict> => {
      try {
        return { sent, checked: await this.#judge(batch, sent, key, await previous) };
      } catch (error) {
        if (!(error instanceof HalodError)) throw error;
        return { sent, checked: { ...sent, error } };
      }
    };
    const verdict = appCalls.run(sent.channel, judge, previous);
    if (sessionOrId === undefined) return verdict;
    const onSettled = (last?: Verdict): void => {
      if (this.#lastPending.get(key) !== verdict) return;
      this.#lastPending.delete(key);
      // later messages of the session may be in flight, and the app must not see them before the retry of this one
      if (last?.checked.error && sent.seq !== undefined) this.#remember(batch.client, key, last);
    };
    this.#lastPending.set(key, verdict);
    verdict.then(onSettled, () => onSettled());
    return verdict;
  }

  /** `previous`: the verdict on the preceding message with this key, if it was pending or had failed. @throws HalodError */
  async #judge(batch: Batch, item: PublishItem, key: string, previous: Verdict | undefined): Promise<PublishItem> {
    const { core, publishHook } = this.#context();
    const { client } = batch;
    const { channel, seq = 0, ageMs = 0 } = item;
    if (batch.failure !== undefined) throw batch.failure;
    // the hook must not see a message that the core would refuse, so the core's checks come first
    if (item.error !== undefined) throw item.error;
    checkChannel(channel);
    if (item.id !== undefined) checkId(item.id);
    if (!core.permissions.mayPublish(client, channel)) await this.#authorize(batch, item);
    if (isEnd(item.kind) && !client.grants.isApp) item = await this.#markIfStop(batch, item);
    checkMayEnd(item, client.grants);
    checkMayWriteChunk(item, client.grants);
    const user = senderOf(item, client.user, client.grants);
    const followsFailure = previous?.checked.error !== undefined && seq > (previous.sent.seq ?? seq);
    if (followsFailure) throw plainError('order');
    if (!publishHook.appliesTo(client)) return item;
    // without a sequence number, `previous` has the same id, and an age above 0 marks a retry
    const attemptWithSameId = ageMs > 0 ? previous : undefined;
    const firstAttempt = seq > 0 ? this.#remembered.get(key + seq) : attemptWithSameId;
    if (firstAttempt !== undefined && !firstAttempt.checked.error && isSameMessage(firstAttempt.sent, item))
      return { ...firstAttempt.checked, ageMs };
    const isKnownInOrder = seq <= 1 || previous?.sent.seq === seq - 1 || this.#remembered.has(key + (seq - 1));
    // requests and retries can arrive out of order, so ask the channel's owner whether it has the preceding message
    if (!isKnownInOrder) await publishHook.checkOrder(user, item);
    this.#refuseIfWaitedTooLong(item, batch.authorizedAt);
    const checked = await publishHook.check(client, user, item).catch((error) => failBatchIfRetryable(batch, error));
    if (seq > 0) this.#remember(client, key + seq, { sent: item, checked });
    return checked;
  }

  /** @throws HalodError */
  async #markIfStop(batch: Batch, end: PublishItem): Promise<PublishItem> {
    const isStop = await this.#mayBeStopped(end.channel).catch((error) => failBatchIfRetryable(batch, error));
    if (!isStop) return end;
    const isTextOrNull = typeof end.data === 'string' && (end.data === 'null' || end.data.startsWith('"'));
    if (end.kind === 'failure' && !isTextOrNull) throw new HalodError('bad-request', HOW_TO_STOP);
    // readers take the end of a stream for the app's own words, and no hook can change the reason of a stop
    const hasOwnText = end.data !== 'null' && !(end.kind === 'failure' && end.data === '"stopped"');
    if (hasOwnText) throw new HalodError('forbidden', HOW_TO_STOP);
    return { ...end, stopsStream: true };
  }

  /** @throws HalodError unless the app allows the channel */
  async #authorize(batch: Batch, item: PublishItem): Promise<void> {
    const { core, authorizer, now } = this.#context();
    const { client, askedChannels } = batch;
    if (client.grants.decisions !== undefined && !askedChannels.has(item.channel)) {
      this.#refuseIfWaitedTooLong(item, batch.arrivedAt);
      askedChannels.add(item.channel);
      await authorizer.ask(client, 'publish', [item.channel])?.catch((error) => failBatchIfRetryable(batch, error));
      batch.authorizedAt = now();
    }
    if (!core.permissions.mayPublish(client, item.channel)) throw publishForbidden(client, item.channel);
  }

  /** Refuses only messages with a sequence number, because their publishers must be able to retry anyway. @throws HalodError */
  #refuseIfWaitedTooLong({ seq }: PublishItem, waitingSince: number): void {
    if (seq !== undefined && this.#context().now() > waitingSince + TIMEOUTS.appTurnMs)
      throw new HalodError('too-many', 'the application was busy with earlier messages; try again');
  }

  #remember({ user, grants }: Client, key: string, verdict: Verdict): void {
    const account = accountOf(user, grants);
    const bytes = VERDICT_BYTES + verdict.sent.data.length + verdict.checked.data.length;
    if (!this.#rememberedBytes.admits(account, bytes)) return;
    this.#remembered.set(key, verdict);
    this.#rememberedBytes.add(account, bytes);
    setTimeout(() => {
      if (this.#remembered.get(key) === verdict) this.#remembered.delete(key);
      this.#rememberedBytes.add(account, -bytes);
    }, TIMEOUTS.publishDeadlineMs).unref();
  }
}

function failBatchIfRetryable(batch: Batch, error: unknown): never {
  if (error instanceof HalodError && error.retry) batch.failure = error;
  throw error;
}

function isSameMessage(a: PublishItem, b: PublishItem): boolean {
  return isDeepStrictEqual({ ...a, ageMs: 0 }, { ...b, ageMs: 0 });
}
