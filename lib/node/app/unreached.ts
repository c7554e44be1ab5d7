/**
 * Finds the messages to a user's own channel that none of the user's connections received. The owner that commits such a message
 * waits for a receipt from the node whose client has confirmed it. Receipts are ephemeral messages, so a lost one only causes a
 * needless report. All nodes take part as soon as one of them listens, and the others forward their reports to it.
 */

import { TIMEOUTS } from '../../base/timeouts.js';
import { isLive } from '../../core/cluster/membership/types.js';
import type { CommitWatcher } from '../../core/log/ports.js';
import { decodeBase64 } from '../../wire/base64.js';
import { entryJson } from '../../wire/client/codec-json.js';
import { targetOf } from '../../wire/entry/deletion.js';
import type { Entry } from '../../wire/entry/entry.js';
import type { NodeId } from '../../wire/ids.js';
import type { WireMessage } from '../../wire/messages.js';
import { parsePosition } from '../../wire/position/position.js';
import type { DeliveryWatcher } from '../entrances/pipeline/connection.js';
import type { CoreAccess } from '../process/core-queries.js';
import { type AwaitedMessage, AwaitedMessages, type DeliveryReceipt, receiptOf } from './awaited-messages.js';
import type { AppCalls } from './calls.js';
import { PeerChannel } from './peer-channel.js';

interface UnreachedPorts {
  context(): CoreAccess;
  /** Sends a message to `--events-url`, if the node has one. */
  readonly post: ((user: string, json: string, sender: string) => void) | undefined;
  /** `listens` has changed, and the other nodes must learn of that. */
  announce(): void;
}

/** A part of the JSON of an unreached message, which as a whole may be larger than the data of a message can be. */
interface ReportPart {
  readonly from: NodeId;
  readonly offset: number;
  readonly text: string;
  readonly isLast: boolean;
}

const TICK_MS = 200;
/** A node's announcement arrives before the news that it is a member, but not this much earlier. */
const UNKNOWN_PEER_MS = 60_000;
/** This much text fits into the data of one message, even if each character needs an escape. */
const CHARS_PER_MESSAGE = 8_000;

export class Unreached implements CommitWatcher, DeliveryWatcher {
  readonly #node: AppCalls;
  readonly #ports: UnreachedPorts;
  readonly #peers: PeerChannel;
  readonly #awaited = new AwaitedMessages();
  readonly #unsentReceipts = new Map<NodeId, DeliveryReceipt[]>();
  /** The other nodes that listen, each with the time at which it last announced that. */
  readonly #listeningPeers = new Map<NodeId, number>();
  /** By sender, the parts of a report that have arrived so far. */
  readonly #partialReports = new Map<NodeId, string>();
  #timer: NodeJS.Timeout | null = null;
  #listens = false;
  #isLeaving = false;

  constructor(node: AppCalls, ports: UnreachedPorts) {
    this.#node = node;
    this.#ports = ports;
    this.#peers = new PeerChannel(node, '#unreached', (data) => this.#onPeerData(data));
    const emitter = node as NodeJS.EventEmitter;
    const hasWebhook = ports.post !== undefined;
    this.#listens = hasWebhook;
    if (hasWebhook) this.#peers.listen();
    emitter.on('newListener', (event) => event === 'unreached' && this.#setListens(true));
    emitter.on('removeListener', () => this.#setListens(hasWebhook || emitter.listenerCount('unreached') > 0));
  }

  /** Whether this node has a listener or `--events-url`. */
  get listens(): boolean {
    return this.#listens;
  }

  onAnnouncement(peer: NodeId, listens: boolean): void {
    if (!listens) return void this.#listeningPeers.delete(peer);
    this.#listeningPeers.set(peer, performance.now());
    this.#peers.listen();
  }

  /** Call it when the node leaves its cluster. It can still forward its last reports then, but not after its stop. */
  onLeaving(): void {
    this.#isLeaving = true;
    this.#tick();
  }

  /** Call it once the core has stopped, because no receipt can arrive then. */
  reportAll(): void {
    this.#reportDueBy(Number.POSITIVE_INFINITY);
  }

  watches(channel: string): boolean {
    return (this.#listens || this.#listeningPeers.size > 0) && channel.startsWith('@');
  }

  onCommitted(entry: Entry): void {
    if (entry.kind === 'deletion') return this.#awaited.onDeletion(entry.channel, targetOf(entry));
    if (!isReportable(entry)) return;
    const { channel, user, id, logId, s } = entry;
    const dueAt = this.#ports.context().now() + TIMEOUTS.unreachedAfterMs;
    this.#awaited.add({ channel, user, id, json: entryJson(entry), place: { logId, s } }, dueAt);
    this.#tickSoon();
  }

  receiptFor(user: string, entry: Entry): string | undefined {
    const isAwaited = this.watches(entry.channel) && entry.channel === `@${user}` && isReportable(entry);
    return isAwaited ? receiptOf(entry) : undefined;
  }

  onReached(user: string, receipt: string): void {
    this.#sendToOwner(`@${user}`, receipt);
  }

  onPolled(user: string, entry: Entry): void {
    const receipt = this.receiptFor(user, entry);
    if (receipt !== undefined) this.#sendToOwner(entry.channel, { polled: receipt });
  }

  onPollFrom(user: string, position: string): void {
    const channel = `@${user}`;
    if (this.watches(channel) && parsePosition(position).size > 0) this.#sendToOwner(channel, { channel, position });
  }

  #setListens(listens: boolean): void {
    if (listens === this.#listens) return;
    this.#listens = listens;
    this.#peers.listen();
    this.#ports.announce();
  }

  #sendToOwner(channel: string, receipt: DeliveryReceipt): void {
    // this node may have stored the message before the channel moved
    if (this.#awaited.onReceipt(receipt)) return;
    const { core } = this.#ports.context();
    const owner = core.placement.table.ownerOf(core.placement.slotOf(channel));
    if (owner !== undefined && owner !== core.id) this.#sendSoon(owner, receipt);
  }

  #sendSoon(to: NodeId, receipt: DeliveryReceipt): void {
    if (!this.#unsentReceipts.has(to)) this.#unsentReceipts.set(to, []);
    this.#unsentReceipts.get(to)!.push(receipt);
    this.#tickSoon();
  }

  #onPeerData(data: unknown): void {
    if (Array.isArray(data)) for (const receipt of data) this.#awaited.onReceipt(receipt);
    else if (typeof (data as Partial<ReportPart> | null)?.text === 'string') this.#onReportPart(data as ReportPart);
  }

  #onReportPart({ from, offset, text, isLast }: ReportPart): void {
    const earlier = offset === 0 ? '' : this.#partialReports.get(from);
    this.#partialReports.delete(from);
    // if a part was lost, the sender repeats the report
    if (earlier?.length !== offset) return;
    const json = earlier + text;
    if (!isLast) return void this.#partialReports.set(from, json);
    const { channel, user = '', id } = JSON.parse(json) as WireMessage;
    this.#awaited.add({ channel, user, id, json }, 'now');
    this.#sendSoon(from, receiptOf({ channel, user, id }));
  }

  #tickSoon(): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = null;
      this.#tick();
    }, TICK_MS).unref();
  }

  #tick(): void {
    this.#sendReceipts();
    if (this.#awaited.size > 0) this.#tickSoon();
    if (this.#isLeaving && !this.#listens) this.reportAll();
    else this.#reportDueBy(this.#ports.context().now());
  }

  #sendReceipts(): void {
    for (const [to, receipts] of this.#unsentReceipts) {
      let [start, chars] = [0, 0];
      for (const [i, receipt] of receipts.entries()) {
        chars += JSON.stringify(receipt).length;
        if (chars < CHARS_PER_MESSAGE && i < receipts.length - 1) continue;
        this.#peers.send(to, receipts.slice(start, i + 1));
        [start, chars] = [i + 1, 0];
      }
    }
    this.#unsentReceipts.clear();
  }

  #reportDueBy(time: number): void {
    const due = this.#awaited.takeDueBy(time);
    if (due.length === 0) return;
    if (!this.#listens) return this.#forward(due);
    for (const [channel, messages] of Map.groupBy(due, ({ channel }) => channel)) {
      const user = channel.slice(1);
      for (const { json, user: sender } of messages) this.#ports.post?.(user, json, sender);
      this.#node.emit('unreached', { user, messages: messages.map(({ json }) => messageOf(json)) });
    }
  }

  /** A report is repeated until the listening node sends a receipt for it. */
  #forward(due: readonly AwaitedMessage[]): void {
    const { core, now } = this.#ports.context();
    const listener = this.#chooseListener();
    if (listener === undefined) return;
    for (const message of due) {
      const { json } = message;
      for (let offset = 0; offset < json.length; offset += CHARS_PER_MESSAGE) {
        const end = offset + CHARS_PER_MESSAGE;
        const part: ReportPart = { from: core.id, offset, text: json.slice(offset, end), isLast: end >= json.length };
        this.#peers.send(listener, part);
      }
      // a node that is leaving reads no channels, so it would not get the receipt
      if (!this.#isLeaving && this.#awaited.hasRoomFor(message))
        this.#awaited.add(message, now() + TIMEOUTS.unreachedAfterMs);
    }
  }

  /** Prefers a node that is neither suspected nor draining, and forgets those that are no longer members. */
  #chooseListener(): NodeId | undefined {
    const { membership } = this.#ports.context().core;
    let fallback: NodeId | undefined;
    for (const [peer, announcedAt] of this.#listeningPeers) {
      const member = membership.get(peer);
      if (member?.state === 'alive' && member.record.state === 'alive') return peer;
      if (member !== undefined && isLive(member)) fallback = peer;
      if (member === undefined && performance.now() > announcedAt + UNKNOWN_PEER_MS) this.#listeningPeers.delete(peer);
    }
    return fallback;
  }
}

/** Edits, deletions and removals of keys are not worth a notification. */
function isReportable({ kind, replaces, key, data }: Entry): boolean {
  return kind === undefined && replaces === undefined && (key === undefined || data !== 'null');
}

function messageOf(json: string): WireMessage {
  const { encoding, ...message } = JSON.parse(json);
  return encoding === 'base64' ? { ...message, data: decodeBase64(message.data) } : message;
}
