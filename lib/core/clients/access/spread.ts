/**
 * Sends revocations to all nodes. A new one goes to every live node immediately. A node that was down gets all revocations before
 * it serves clients, because its peers send them as soon as its links are up. Every two seconds nodes compare digests, to find
 * revocations that were lost.
 */

import { TIMEOUTS } from '../../../base/timeouts.js';
import type { NodeId } from '../../../wire/ids.js';
import {
  encodeRevocations,
  IF_LOGGED_OUT,
  type Revocation,
  type RevocationMessage,
} from '../../../wire/peer/revocations.js';
import type { DeliveryParts } from '../../delivery/parts.js';
import type { PeerRequest } from '../../runtime/peer-requests.js';
import type { Enforcement } from './enforcement.js';
import type { RevocationRequest, Revocations } from './revocations.js';

/** A call to `revoke` is answered after at most `answerMs`. */
export const REVOKE_TIMES = { answerMs: 1_000, digestMs: 2_000 } as const;
/** `reauthenticate` also waits for the app. So does `refresh`, and then for the positions of chosen channels. */
const ASKING_APP_MS = TIMEOUTS.appAnswerMs + TIMEOUTS.readMs;
/** As `req`: the sender waits for no confirmation. */
const NO_REQUEST = 0;

/** The result of `disconnect`, `kick`, `reauthenticate` and `refresh`. */
export interface RevocationResult {
  /** The number of nodes that have applied the call, including this one. */
  readonly nodes: number;
  /**
   * The number of live nodes that have not confirmed the call within a second, or within 15 s for `reauthenticate`
   * and `refresh`. They apply it once they can be reached. A node confirms a `refresh` only once your app has answered.
   */
  readonly missing: number;
}

export interface SpreadParts extends DeliveryParts {
  readonly revocations: Revocations;
  readonly enforcement: Enforcement;
}

type Merged = Extract<RevocationMessage, { type: 'revocations-merged' }>;

export function isLogout({ channel }: Pick<RevocationRequest, 'channel'>): boolean {
  return channel === IF_LOGGED_OUT;
}

export class RevocationSpread {
  readonly #parts: SpreadParts;

  constructor(parts: SpreadParts) {
    this.#parts = parts;
    const hasRevocations = (): boolean => parts.revocations.size > 0;
    parts.timers.every(REVOKE_TIMES.digestMs, () => this.#sendDigests(), hasRevocations);
  }

  /** @throws HalodError `overloaded` if there are too many revocations */
  revoke(request: RevocationRequest, answer: (result: RevocationResult) => void): void {
    const entry = this.#parts.revocations.add(request);
    this.#apply([entry]);
    const { self, directory, requests } = this.#parts;
    const asksApp = isLogout(entry) || entry.kind === 'refresh';
    const toAll: PeerRequest<Merged> = {
      send: (to, req) => {
        if (to === self) this.#whenApplied([entry], () => requests.onAnswer(self, { type: 'revocations-merged', req }));
        else this.#send(to, { type: 'revocations', req, wantsYours: false, items: [entry] });
      },
      answerTypes: ['revocations-merged'],
      timeoutMs: asksApp ? ASKING_APP_MS : REVOKE_TIMES.answerMs,
      endsOn: ['link-down'],
    };
    requests.askAll([...directory.livePeers(), self], toAll, (confirmed, missing) =>
      answer({ nodes: confirmed.size, missing: missing.size }),
    );
  }

  #apply(added: readonly Revocation[]): void {
    this.#parts.enforcement.enforce(added);
    this.#parts.ports.revocationsChanged?.();
  }

  /** Asks the app about the users who were refreshed or logged out, and calls `done` once all revocations so far are in effect. */
  #whenApplied(entries: readonly Revocation[], done: () => void): void {
    const { enforcement, ports } = this.#parts;
    let pending = 1;
    const onAnswered = (): void => {
      if (--pending === 0) enforcement.whenDone(done);
    };
    for (const { kind, subject } of entries) {
      if (kind !== 'refresh' || ports.refresh === undefined) continue;
      pending++;
      ports.refresh(subject, enforcement.beginRefresh(subject), onAnswered);
    }
    for (const logout of entries.filter(isLogout)) {
      if (ports.reauthenticate === undefined) break;
      pending++;
      ports.reauthenticate(logout.subject, enforcement.loginsOf(logout.subject), () => {
        enforcement.enforce([logout]);
        onAnswered();
      });
    }
    onAnswered();
  }

  /** A peer that may have just started needs all revocations before it serves clients. */
  onLinkUp(peer: NodeId, mayHaveRestarted: boolean): void {
    if (this.#parts.revocations.size === 0) return;
    if (mayHaveRestarted) this.#sendAll(peer, { wantsYours: true });
    else this.#send(peer, { type: 'revocations-digest', digest: this.#parts.revocations.digest });
  }

  onMessage(from: NodeId, m: RevocationMessage): void {
    switch (m.type) {
      case 'revocations': {
        const added = this.#parts.revocations.merge(m.items);
        if (added.length > 0) this.#apply(added);
        const reply = this.#parts.requests.replyTo(from, (merged: Merged) => this.#send(from, merged));
        const { req } = m;
        // a refresh that has lost against a concurrent one is not added, but may follow a later change in the app
        if (req > NO_REQUEST) this.#whenApplied(m.items, () => reply({ type: 'revocations-merged', req }));
        else this.#whenApplied(added, () => undefined);
        if (m.wantsYours) this.#sendAll(from, { wantsYours: false });
        return;
      }
      case 'revocations-merged':
        return this.#parts.requests.onAnswer(from, m);
      case 'revocations-digest':
        if (m.digest !== this.#parts.revocations.digest) this.#sendAll(from, { wantsYours: true });
        return;
      default:
        m satisfies never;
    }
  }

  #sendDigests(): void {
    if (this.#parts.revocations.size === 0) return;
    const { digest } = this.#parts.revocations;
    for (const peer of this.#parts.network.linked) this.#send(peer, { type: 'revocations-digest', digest });
  }

  /** A joining node gets the revocations before it is a member, over an open link, so no URL is needed. */
  #send(to: NodeId, message: RevocationMessage): void {
    this.#parts.network.sendToAnyNode(to, '', encodeRevocations(message));
  }

  #sendAll(to: NodeId, { wantsYours }: { wantsYours: boolean }): void {
    this.#send(to, { type: 'revocations', req: NO_REQUEST, wantsYours, items: this.#parts.revocations.all });
  }
}
