/**
 * Publishes the messages of a checkpoint. They are numbered within each channel, so the owner stores each one once and
 * in order, however often it is sent, and whether or not the history still holds it ("Publishers in order" in docs/design/channels.md).
 */
import { hash } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { ERRORS } from '../../../base/errors.js';
import { ceilingMs } from '../../../base/retry.js';
import type { AppendResult } from '../../../wire/entry/entry.js';
import { append } from '../../process/core-queries.js';
import type { PublishContext } from '../publish.js';
import type { Checkpoint, NumberedMessage } from './checkpoints.js';
import type { SourceMessage } from './message.js';

/** Owners drop a publisher's state 15 minutes after its last message in a channel, so its name is replaced well before that. */
const NAME_LIFETIME_MS = 5 * 60_000;
const NAME_BYTES = 9;
const CHANNELS_PER_NAME_MAX = 100_000;
/** If an owner still lacks an earlier, acknowledged message after this time, the cluster has lost that message. */
const ORDER_TIMEOUT_MS = 30_000;
const FIRST_RETRY_DELAY_MS = 20;
const RETRY_DELAY_MAX_MS = 1_000;

/** A message that cannot be published with its sequence number. */
export interface Unpublished {
  readonly message: SourceMessage;
  /** Why the channel has refused it permanently. Undefined if it only needs a new number, because its owner cannot continue the sequence. */
  readonly refusal: string | undefined;
}

interface PublisherListener {
  /** Messages have been refused for a while, and are still retried. */
  onWaiting(why: string): void;
}

export class NumberedPublisher {
  readonly #context: PublishContext;
  readonly #listener: PublisherListener;
  readonly #signal: AbortSignal;
  #name = '';
  /** Null if the next batch needs a new name. */
  #nameExpiresAt: number | null = null;
  #lastSeqs = new Map<string, number>();

  constructor(context: PublishContext, listener: PublisherListener, signal: AbortSignal) {
    this.#context = context;
    this.#listener = listener;
    this.#signal = signal;
  }

  /** Must only be called when all earlier messages are published. */
  assignNumbers(messages: readonly SourceMessage[]): Pick<Checkpoint, 'publisher' | 'messages'> {
    const now = this.#context.now();
    if (this.#nameExpiresAt === null || now >= this.#nameExpiresAt || this.#lastSeqs.size > CHANNELS_PER_NAME_MAX) {
      this.#name = this.#context.random.name(NAME_BYTES);
      this.#nameExpiresAt = now + NAME_LIFETIME_MS;
      this.#lastSeqs = new Map();
    }
    const numbered = messages.map(({ channel, id, json, isDeletion }) => {
      const seq = (this.#lastSeqs.get(channel) ?? 0) + 1;
      this.#lastSeqs.set(channel, seq);
      return { channel, id, json, isDeletion, seq };
    });
    return { publisher: this.#name, messages: numbered };
  }

  /** Retries until done or aborted. Returns the messages that are left, in the order of the checkpoint. */
  async publish({ publisher, messages }: Checkpoint): Promise<Unpublished[]> {
    const firstTriedAt = this.#context.now();
    const toRenumber: SourceMessage[] = [];
    const refusals = new Map<SourceMessage, string>();
    /** Channels in whose sequence a refused message has left a hole. */
    const withHole = new Set<string>();
    let unanswered = messages;
    for (let tries = 0; unanswered.length > 0; tries++) {
      const waitMs = ceilingMs(FIRST_RETRY_DELAY_MS, RETRY_DELAY_MAX_MS, tries);
      this.#signal.throwIfAborted();
      const results = await this.#send(publisher, unanswered, firstTriedAt);
      const toRetry: NumberedMessage[] = [];
      /** By channel, `toRetry` or `toRenumber`. Later messages follow the channel's first failure, to keep their order. */
      const listOf = new Map<string, SourceMessage[]>();
      const isOverdue = this.#context.now() - firstTriedAt > ORDER_TIMEOUT_MS;
      for (const [i, result] of results.entries()) {
        if (result.ok) continue;
        const message = unanswered[i]!;
        const { channel } = message;
        const { code } = result;
        if (!listOf.has(channel)) {
          const isHolePermanent = code === 'order' && (isOverdue || withHole.has(channel));
          if (code === 'publisher-unknown' || isHolePermanent) listOf.set(channel, toRenumber);
          else if (ERRORS[code]?.retry) {
            listOf.set(channel, toRetry);
            const hasWaitedLong = waitMs === RETRY_DELAY_MAX_MS;
            if (toRetry.length === 0 && hasWaitedLong) this.#listener.onWaiting(result.message);
          } else {
            withHole.add(channel);
            // `deleted`: an earlier attempt has stored the message, and the app has deleted it since
            if (code !== 'deleted') refusals.set(message, result.message);
          }
        }
        listOf.get(channel)?.push(message);
      }
      unanswered = toRetry;
      if (toRetry.length > 0) await delay(waitMs, undefined, { signal: this.#signal });
    }
    if (withHole.size > 0 || toRenumber.length > 0) this.#nameExpiresAt = null;
    const left = new Set([...toRenumber, ...refusals.keys()]);
    return messages
      .filter((message) => left.has(message))
      .map((message) => ({ message, refusal: refusals.get(message) }));
  }

  #send(publisher: string, messages: readonly NumberedMessage[], firstTriedAt: number): Promise<AppendResult[]> {
    return Promise.all(
      messages.map(({ channel, id, seq, json, isDeletion }) => {
        const content = isDeletion
          ? { explicitId: hash('sha256', id, 'base64url'), data: JSON.stringify(id), kind: 'deletion' as const }
          : { explicitId: id, data: json };
        return this.#context.ownPublishes.run(json.length, () =>
          append(this.#context, { channel, user: '', publisher, seq, ...content }, firstTriedAt),
        );
      }),
    );
  }
}
