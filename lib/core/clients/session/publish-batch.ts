/** Publishes the messages of one frame or request. Each is checked and stored separately, and all are answered together. */

import { plainError } from '../../../base/error-meanings.js';
import type { HalodError } from '../../../base/errors.js';
import type { AppendResult } from '../../../wire/entry/entry.js';
import type { PublishItem, PublishOutcome } from '../../../wire/messages.js';
import { checkChannel, checkId } from '../../../wire/names.js';
import { taggedFieldsOf } from '../../../wire/tagged-fields.js';
import { checkMayEnd, checkMayWriteChunk, type Grants, senderOf } from '../../delivery/grants.js';
import { type AppendRequest, errorOfRefusal } from '../../log/append.js';
import { COST, type Work } from '../../runtime/slices.js';
import { publishForbidden } from '../access/refusal-reason.js';

export interface BatchPorts {
  readonly user: string;
  readonly grants: Grants;
  mayPublish(channel: string): boolean;
  publish(request: AppendRequest, now: number): void;
  newId(): string;
  /** The error that the publisher gets. An unexpected one becomes `internal` or is thrown again, so that no details get out. */
  refusalOf(error: unknown): HalodError;
  /** Called once all messages have an outcome, with the outcomes in their order. */
  onAnswered(outcomes: readonly PublishOutcome[]): void;
}

/** Adds the time in hooks to each age, so that a slow attempt cannot bring back a message that was stored and deleted meanwhile. */
export function withAddedAge(items: readonly PublishItem[], waitedMs: number): PublishItem[] {
  return items.map((item) => ({ ...item, ageMs: (item.ageMs ?? 0) + waitedMs }));
}

/** Publishes all items at once, because the next frame of a connection must not overtake this one. */
export function publishBatch(items: readonly PublishItem[], ports: BatchPorts, now: number): void {
  const batch = new Batch(items.length, ports);
  for (let i = 0; i < items.length; i++) batch.publish(items, i, now);
}

/** Publishes in slices, so it is only for requests that later ones may overtake. */
export function* publishInSteps(items: readonly PublishItem[], ports: BatchPorts, now: () => number): Work {
  const batch = new Batch(items.length, ports);
  for (let i = 0; i < items.length; i++) {
    if (i > 0) yield items[i]!.channel === items[i - 1]!.channel ? COST.item : COST.send;
    batch.publish(items, i, now());
  }
}

class Batch {
  readonly #ports: BatchPorts;
  readonly #outcomes: PublishOutcome[];
  #pendingCount: number;
  /** The index of the message with `follows` whose predecessor this node has just accepted as its owner. */
  #nextInChain = -1;

  constructor(count: number, ports: BatchPorts) {
    this.#ports = ports;
    this.#outcomes = new Array<PublishOutcome>(count);
    this.#pendingCount = count;
    if (count === 0) ports.onAnswered([]);
  }

  publish(items: readonly PublishItem[], index: number, now: number): void {
    const ports = this.#ports;
    const item = items[index]!;
    try {
      // the decoder marks an invalid item instead of throwing, so that the others are still published
      if (item.error !== undefined) throw item.error;
      checkChannel(item.channel);
      if (item.id !== undefined) checkId(item.id);
      if (!ports.mayPublish(item.channel)) throw publishForbidden(ports, item.channel);
      checkMayEnd(item, ports.grants);
      checkMayWriteChunk(item, ports.grants);
      if (item.follows && this.#nextInChain !== index) throw plainError('order');
      const request = this.#requestOf(index, item, now);
      ports.publish(items[index + 1]?.follows ? this.#withFollower(request, index + 1) : request, now);
    } catch (error) {
      this.#set(index, { error: ports.refusalOf(error).toBody() });
    }
  }

  #requestOf(index: number, item: PublishItem, now: number): AppendRequest {
    const { channel, data, kind, publisher = '', seq = 0, ageMs = 0 } = item;
    const user = senderOf(item, this.#ports.user, this.#ports.grants);
    // a numbered message without an id gets `<publisher>.<seq>`
    const explicitId = item.id ?? (seq > 0 ? '' : this.#ports.newId());
    const done = this.#doneOf(index, channel);
    const request = { channel, user, explicitId, publisher, seq, data, kind, firstTriedAt: now - ageMs, done };
    const tagged = taggedFieldsOf(item);
    return tagged === null ? request : Object.assign(request, tagged);
  }

  #withFollower(request: AppendRequest, follower: number): AppendRequest {
    return Object.assign(request, { onAccepted: () => (this.#nextInChain = follower) });
  }

  /** In a method of its own, so that the closure does not keep the item in memory. */
  #doneOf(index: number, channel: string): AppendRequest['done'] {
    return (result) => this.#set(index, outcomeOf(result, channel));
  }

  #set(index: number, outcome: PublishOutcome): void {
    this.#outcomes[index] = outcome;
    if (--this.#pendingCount === 0) this.#ports.onAnswered(this.#outcomes);
  }
}

function outcomeOf(result: AppendResult, channel: string): PublishOutcome {
  if (!result.ok) return { error: errorOfRefusal(result).toBody() };
  return { id: result.id, channel, position: result.position, copies: result.copies };
}
