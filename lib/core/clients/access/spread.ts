/**
 * Sends revocations to all nodes. A new one goes to every live node immediately. A node that was down gets all revocations before
 * it serves clients, because its peers send them as soon as its links are up. Every two seconds nodes compare digests, to find
 * revocations that were lost.
 */
import type { NodeId } from '../../../wire/ids.js';
import { encodeRevocations, type Revocation, type RevocationMessage } from '../../../wire/peer/revocations.js';
import type { DeliveryParts } from '../../delivery/parts.js';
import type { Enforcement } from './enforcement.js';
import type { RevocationRequest, Revocations } from './revocations.js';

/** A call to `revoke` is answered after at most `answerMs`. Nodes compare digests every `digestMs`. */
export const REVOKE_TIMES = { answerMs: 1_000, digestMs: 2_000 } as const;

/** How many nodes have applied a revocation. */
export interface RevocationResult {
  /** Nodes that have applied it, including this one. */
  readonly nodes: number;
  /** Live nodes that have not confirmed it within a second. They apply it once they can be reached. */
  readonly missing: number;
}

export interface SpreadParts extends DeliveryParts {
  readonly revocations: Revocations;
  readonly enforcement: Enforcement;
}

/** A call to `revoke` that is not answered yet. */
interface Pending {
  readonly waitingFor: Set<NodeId>;
  isAppliedHere: boolean;
  readonly deadlineAt: number;
  /** These two are as in `RevocationResult`, so far. */
  nodes: number;
  missing: number;
  readonly answer: (result: RevocationResult) => void;
}

export class RevocationSpread {
  readonly #revocations: Revocations;
  readonly #parts: SpreadParts;
  readonly #pending = new Map<number, Pending>();
  #lastReq = 0;
  #nextDigestAt = 0;

  constructor(parts: SpreadParts) {
    this.#revocations = parts.revocations;
    this.#parts = parts;
  }

  /** @throws HalodError `overloaded` if there are too many revocations */
  revoke(request: RevocationRequest, answer: (result: RevocationResult) => void, now: number): void {
    const entry = this.#revocations.add(request);
    this.#apply([entry]);
    const peers = this.#parts.directory.livePeers();
    const req = ++this.#lastReq;
    const deadlineAt = now + REVOKE_TIMES.answerMs;
    const pending = { waitingFor: new Set(peers), isAppliedHere: false, deadlineAt, nodes: 0, missing: 0, answer };
    this.#pending.set(req, pending);
    for (const peer of peers) this.#send(peer, { type: 'revocations', req, wantsYours: false, items: [entry] });
    this.#parts.enforcement.whenDone(() => {
      pending.isAppliedHere = true;
      pending.nodes++;
      this.#finishIfDone(req, pending);
    });
  }

  #apply(added: readonly Revocation[]): void {
    this.#parts.enforcement.enforce(added);
    this.#parts.ports.revocationsChanged?.();
  }

  /** A peer that may have just started needs all revocations before it serves clients. */
  onLinkUp(peer: NodeId, mayHaveRestarted: boolean): void {
    if (this.#revocations.size === 0) return;
    if (mayHaveRestarted) this.#sendAll(peer, { wantsYours: true });
    else this.#send(peer, { type: 'revocations-digest', digest: this.#revocations.digest });
  }

  onMessage(from: NodeId, m: RevocationMessage): void {
    switch (m.type) {
      case 'revocations': {
        const added = this.#revocations.merge(m.items);
        if (added.length > 0) this.#apply(added);
        if (m.req > 0)
          this.#parts.enforcement.whenDone(() => this.#send(from, { type: 'revocations-merged', req: m.req }));
        if (m.wantsYours) this.#sendAll(from, { wantsYours: false });
        return;
      }
      case 'revocations-merged':
        return this.#onMerged(from, m.req);
      case 'revocations-digest':
        if (m.digest !== this.#revocations.digest) this.#sendAll(from, { wantsYours: true });
        return;
      default:
        m satisfies never;
    }
  }

  onLinkDown(peer: NodeId): void {
    for (const [req, pending] of [...this.#pending]) {
      if (!pending.waitingFor.delete(peer)) continue;
      pending.missing++;
      this.#finishIfDone(req, pending);
    }
  }

  nextWakeAt(): number {
    let at = this.#revocations.size > 0 ? this.#nextDigestAt : Number.POSITIVE_INFINITY;
    for (const { deadlineAt } of this.#pending.values()) at = Math.min(at, deadlineAt);
    return at;
  }

  tick(now: number): void {
    for (const [req, pending] of [...this.#pending]) if (now >= pending.deadlineAt) this.#finish(req, pending);
    if (now < this.#nextDigestAt || this.#revocations.size === 0) return;
    this.#nextDigestAt = now + REVOKE_TIMES.digestMs;
    const { digest } = this.#revocations;
    for (const peer of this.#parts.network.linked) this.#send(peer, { type: 'revocations-digest', digest });
  }

  /** A joining node gets the revocations before it is a member, over an open link, so no URL is needed. */
  #send(to: NodeId, message: RevocationMessage): void {
    this.#parts.network.sendToAnyNode(to, '', encodeRevocations(message));
  }

  /** Waits for no confirmation, so `req` is 0. */
  #sendAll(to: NodeId, { wantsYours }: { wantsYours: boolean }): void {
    this.#send(to, { type: 'revocations', req: 0, wantsYours, items: this.#revocations.all });
  }

  #onMerged(from: NodeId, req: number): void {
    const pending = this.#pending.get(req);
    if (pending === undefined || !pending.waitingFor.delete(from)) return;
    pending.nodes++;
    this.#finishIfDone(req, pending);
  }

  #finishIfDone(req: number, pending: Pending): void {
    if (pending.isAppliedHere && pending.waitingFor.size === 0) this.#finish(req, pending);
  }

  #finish(req: number, { nodes, missing, waitingFor, isAppliedHere, answer }: Pending): void {
    if (this.#pending.delete(req)) answer({ nodes, missing: missing + waitingFor.size + (isAppliedHere ? 0 : 1) });
  }
}
