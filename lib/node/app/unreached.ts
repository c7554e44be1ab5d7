/**
 * Finds the messages to a user's own channel that none of the user's connections received. The owner that commits such a message
 * waits for a receipt from the node that sends it to the user. Receipts are ephemeral messages, so a lost one only causes a
 * needless report.
 */

import { TIMEOUTS } from '../../base/timeouts.js';
import type { CommitWatcher } from '../../core/log/ports.js';
import { FairShares } from '../../core/runtime/memory/fair-shares.js';
import { entryJson, wireMessageOf } from '../../wire/client/codec-json.js';
import { type Entry, idToDelete } from '../../wire/entry/entry.js';
import type { WireMessage } from '../../wire/messages.js';
import type { CoreAccess } from '../process/core-queries.js';
import type { AppCalls } from './calls.js';

interface AwaitedMessage {
  readonly message: WireMessage;
  /** For `--events-url`, with all digits of long numbers. */
  readonly json: string;
  readonly sender: string;
  readonly dueAt: number;
}

type Post = (user: string, json: string, sender: string) => void;

const RECEIPTS_CHANNEL = '#unreached';
/** This many receipts of the greatest length fit into the data of one message. */
const RECEIPTS_PER_MESSAGE = 40;
const TICK_MS = 200;
/** Limits the JSON of the awaited messages. Once a sender's share is used up, its messages are reported without waiting. */
const AWAITED_CHARS_MAX = 32 * 1024 * 1024;

export class Unreached implements CommitWatcher {
  readonly #node: AppCalls;
  readonly #context: () => CoreAccess;
  readonly #post: Post | undefined;
  /** By `receiptOf`, the oldest first. */
  readonly #awaited = new Map<string, AwaitedMessage>();
  readonly #charsBySender = new FairShares(AWAITED_CHARS_MAX);
  /** Keys of `#awaited` whose senders have exceeded their share. These messages are reported at the next tick. */
  readonly #overShare = new Set<string>();
  readonly #unsentReceiptsByOwner = new Map<string, string[]>();
  #timer: NodeJS.Timeout | null = null;
  #isEnabled = false;

  /** `post` sends a message to `--events-url`. */
  constructor(node: AppCalls, context: () => CoreAccess, post?: Post) {
    this.#node = node;
    this.#context = context;
    this.#post = post;
    if (post !== undefined) this.#enable();
    (node as NodeJS.EventEmitter).on('newListener', (event) => {
      if (event === 'unreached') this.#enable();
    });
  }

  /** Call it once the core has stopped, because no receipt can arrive then. */
  reportAll(): void {
    this.#reportDueBy(Number.POSITIVE_INFINITY);
  }

  #enable(): void {
    if (this.#isEnabled) return;
    this.#isEnabled = true;
    const receipts = this.#node.subscribe(RECEIPTS_CHANNEL);
    receipts.on('error', ({ message }) =>
      this.#node.emit('warning', `cannot learn whom messages reach: ${message}`, false),
    );
    receipts.on('message', ({ data }) => {
      if (Array.isArray(data)) for (const receipt of data) this.#stopAwaiting(receipt);
    });
  }

  watches(channel: string): boolean {
    return this.#isEnabled && channel.startsWith('@');
  }

  onCommitted(entry: Entry): void {
    if (entry.kind === 'deletion') return this.#onDeletion(entry.channel, idToDelete(entry));
    if (!isReportable(entry)) return;
    const receipt = receiptOf(entry);
    if (this.#awaited.has(receipt)) return;
    const json = entryJson(entry);
    // bytes are copied, because they are a view of the node's history
    const data = typeof entry.data === 'string' ? entry.data : new Uint8Array(entry.data);
    const dueAt = this.#context().now() + TIMEOUTS.unreachedAfterMs;
    this.#awaited.set(receipt, { message: wireMessageOf({ ...entry, data }), json, sender: entry.user, dueAt });
    if (!this.#charsBySender.admits(entry.user, json.length)) this.#overShare.add(receipt);
    this.#charsBySender.add(entry.user, json.length);
    this.#tickSoon();
  }

  /** Call it for each entry that is delivered to a connection of this user. The channel's owner then does not report it. */
  onTaken(user: string, entry: Entry): void {
    if (!this.watches(entry.channel) || entry.channel !== `@${user}` || !isReportable(entry)) return;
    const wasAwaitedHere = this.#stopAwaiting(receiptOf(entry));
    if (wasAwaitedHere) return;
    const { core } = this.#context();
    const owner = core.placement.table.ownerOf(core.placement.slotOf(entry.channel));
    if (owner === undefined || owner === core.id) return;
    const receipts = this.#unsentReceiptsByOwner.get(owner) ?? [];
    this.#unsentReceiptsByOwner.set(owner, receipts);
    receipts.push(receiptOf(entry));
    this.#tickSoon();
  }

  #onDeletion(channel: string, id: string | null | undefined): void {
    const deletesAll = id === null;
    for (const [receipt, { message }] of this.#awaited)
      if (message.channel === channel && (deletesAll || id === message.id)) this.#stopAwaiting(receipt);
  }

  #stopAwaiting(receipt: string): boolean {
    const awaited = this.#awaited.get(receipt);
    if (awaited !== undefined) this.#charsBySender.add(awaited.sender, -awaited.json.length);
    this.#overShare.delete(receipt);
    return this.#awaited.delete(receipt);
  }

  #tickSoon(): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = null;
      this.#sendReceipts();
      if (this.#awaited.size > 0) this.#tickSoon();
      this.#reportDueBy(this.#context().now());
    }, TICK_MS).unref();
  }

  #sendReceipts(): void {
    for (const [toNode, receipts] of this.#unsentReceiptsByOwner) {
      for (let i = 0; i < receipts.length; i += RECEIPTS_PER_MESSAGE) {
        const part = receipts.slice(i, i + RECEIPTS_PER_MESSAGE);
        // this only fails if the node has stopped
        this.#node.publish(RECEIPTS_CHANNEL, part, { keep: false, toNode }).catch(() => undefined);
      }
    }
    this.#unsentReceiptsByOwner.clear();
  }

  #reportDueBy(now: number): void {
    const byUser = new Map<string, WireMessage[]>();
    for (const [receipt, { message, json, sender, dueAt }] of this.#awaited) {
      if (dueAt > now && this.#overShare.size === 0) break;
      if (dueAt > now && !this.#overShare.has(receipt)) continue;
      this.#stopAwaiting(receipt);
      const user = message.channel.slice(1);
      if (!byUser.has(user)) byUser.set(user, []);
      byUser.get(user)!.push(message);
      this.#post?.(user, json, sender);
    }
    for (const [user, messages] of byUser) this.#node.emit('unreached', { user, messages });
  }
}

/** Edits, deletions and removals of keys are not worth a notification. */
function isReportable({ kind, replaces, key, data }: Entry): boolean {
  return kind === undefined && replaces === undefined && (key === undefined || data !== 'null');
}

function receiptOf({ channel, user, id }: Entry): string {
  return `${channel}\n${user}\n${id}`;
}
