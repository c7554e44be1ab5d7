/**
 * Passes the messages of a frame or request to `authorize` and to the publish hook. However slow the app is, the client
 * gets an answer before it would retry. If it does retry a message at this node, the hook is not called again.
 */
import { isDeepStrictEqual } from 'node:util';
import { plainError } from '../../base/error-meanings.js';
import { HalodError } from '../../base/errors.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { Permissions } from '../../core/clients/access/permissions.js';
import { publishForbidden } from '../../core/clients/access/refusal-reason.js';
import type { ClientAccess } from '../../core/clients/access/revocations.js';
import { accountOf, checkMayEnd, senderOf } from '../../core/delivery/grants.js';
import { FairShares } from '../../core/runtime/memory/fair-shares.js';
import type { PublishItem } from '../../wire/messages.js';
import { checkChannel, checkId } from '../../wire/names.js';
import type { Authorizer } from './authorizer.js';
import type { PublishHook } from './publish-hook.js';
import type { Turns } from './turns.js';

/** The memory for remembered verdicts. Each verdict counts as its message's data plus `VERDICT_BYTES`. */
const REMEMBERED_BYTES_MAX = 16 * 1024 * 1024;
const VERDICT_BYTES = 1_000;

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

/** One frame or request. */
interface Call {
  readonly client: Client;
  readonly arrivedAt: number;
  /** When `authorize` last answered; at first `arrivedAt`. */
  authorizedAt: number;
  /** The channels that `authorize` has been asked about. */
  readonly askedChannels: Set<string>;
  /** Set when a message fails with a retryable error. The later messages then fail too, so that the retry keeps their order. */
  failure?: HalodError;
}

export class PublishChecks {
  readonly #context: () => CheckContext;
  /**
   * The last message being checked, by user, channel and publisher session (or message id, without a session). It orders
   * the checks across calls, because over HTTP one session's messages come in several requests.
   */
  readonly #pending = new Map<string, Promise<Verdict>>();
  /**
   * Verdicts that are kept for as long as the client may retry. Under a key of `#pending`: the session's last message, if
   * it failed. Under that key followed by a sequence number: a message that the hook accepted.
   */
  readonly #remembered = new Map<string, Verdict>();
  readonly #rememberedBytes = new FairShares(REMEMBERED_BYTES_MAX);

  constructor(context: () => CheckContext) {
    this.#context = context;
  }

  isNeeded(client: Client, items: readonly PublishItem[]): boolean {
    const { publishHook, core } = this.#context();
    if (publishHook.appliesTo(client)) return true;
    const { decisions } = client.grants;
    return decisions !== undefined && !items.every(({ channel }) => core.permissions.mayPublish(client, channel));
  }

  /** The messages as they are to be stored; a refused one has an `error`. */
  async check(client: Client, items: readonly PublishItem[], turns: Turns): Promise<PublishItem[]> {
    const arrivedAt = this.#context().now();
    const call: Call = { client, arrivedAt, authorizedAt: arrivedAt, askedChannels: new Set() };
    const verdicts = await Promise.all(items.map((item) => this.#enqueue(call, item, turns)));
    return verdicts.map(({ checked }) => checked);
  }

  #enqueue(call: Call, sent: PublishItem, turns: Turns): Promise<Verdict> {
    const name = sent.publisher ?? sent.id;
    const key = JSON.stringify([call.client.user, sent.channel, name]);
    const previous = this.#pending.get(key) ?? this.#remembered.get(key);
    this.#remembered.delete(key);
    const judge = async (): Promise<Verdict> => {
      try {
        return { sent, checked: await this.#judge(call, sent, key, await previous) };
      } catch (error) {
        if (!(error instanceof HalodError)) throw error;
        return { sent, checked: { ...sent, error } };
      }
    };
    const verdict = turns.run(sent.channel, judge, previous);
    if (name === undefined) return verdict;
    const onSettled = (last?: Verdict): void => {
      if (this.#pending.get(key) !== verdict) return;
      this.#pending.delete(key);
      // later messages of the session may be in flight, and the app must not see them before the retry of this one
      if (last?.checked.error && sent.seq !== undefined) this.#remember(call.client, key, last);
    };
    this.#pending.set(key, verdict);
    verdict.then(onSettled, () => onSettled());
    return verdict;
  }

  /** `previous`: the verdict on the preceding message with this key, if it was pending or had failed. @throws HalodError */
  async #judge(call: Call, item: PublishItem, key: string, previous: Verdict | undefined): Promise<PublishItem> {
    const { core, publishHook } = this.#context();
    const { client } = call;
    const { channel, seq = 0, ageMs = 0 } = item;
    if (call.failure !== undefined) throw call.failure;
    // the core refuses these, so the app must not act on them
    if (item.error !== undefined) throw item.error;
    checkChannel(channel);
    if (item.id !== undefined) checkId(item.id);
    if (!core.permissions.mayPublish(client, channel)) await this.#authorize(call, item);
    checkMayEnd(item, client.grants);
    const user = senderOf(item, client.user, client.grants);
    if (previous?.checked.error !== undefined && seq > (previous.sent.seq ?? seq)) throw plainError('order');
    if (!publishHook.appliesTo(client)) return item;
    // a retry is recognized by its sequence number or, without one, by its id and an age above 0
    const firstAttempt = seq > 0 ? this.#remembered.get(key + seq) : ageMs > 0 ? previous : undefined;
    if (firstAttempt !== undefined && !firstAttempt.checked.error && isSameMessage(firstAttempt.sent, item))
      return { ...firstAttempt.checked, ageMs };
    const isNext = seq <= 1 || previous?.sent.seq === seq - 1 || this.#remembered.has(key + (seq - 1));
    // requests and retries can arrive out of order
    if (!isNext) await publishHook.checkOrder(user, item);
    this.#refuseIfWaitedTooLong(item, call.authorizedAt);
    const checked = await publishHook.check(client, user, item).catch((error) => recordAndRethrow(call, error));
    if (seq > 0) this.#remember(client, key + seq, { sent: item, checked });
    return checked;
  }

  /** @throws HalodError unless the app allows the channel */
  async #authorize(call: Call, item: PublishItem): Promise<void> {
    const { core, authorizer, now } = this.#context();
    const { client, askedChannels } = call;
    if (client.grants.decisions !== undefined && !askedChannels.has(item.channel)) {
      this.#refuseIfWaitedTooLong(item, call.arrivedAt);
      askedChannels.add(item.channel);
      await authorizer.ask(client, 'publish', [item.channel])?.catch((error) => recordAndRethrow(call, error));
      call.authorizedAt = now();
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
      this.#remembered.delete(key);
      this.#rememberedBytes.add(account, -bytes);
    }, TIMEOUTS.publishDeadlineMs).unref();
  }
}

function recordAndRethrow(call: Call, error: unknown): never {
  if (error instanceof HalodError && error.retry) call.failure = error;
  throw error;
}

function isSameMessage(a: PublishItem, b: PublishItem): boolean {
  return isDeepStrictEqual({ ...a, ageMs: 0 }, { ...b, ageMs: 0 });
}
