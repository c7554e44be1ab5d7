/**
 * Sends an error to the clients that this node cannot serve (log/health.ts), and disconnects them, so that they try
 * another node. The error names no channel, because the client would then end that subscription instead of resuming it
 * after the fault.
 */

import { CLOSE, HalodError } from '../../base/errors.js';
import type { DeliveryParts } from '../delivery/parts.js';
import { COST, type Work } from '../runtime/slices.js';
import { NEVER, NOT_URGENT } from '../runtime/timers.js';
import type { Session } from './session/session.js';
import type { Sessions } from './session/sessions.js';

const CHECK_INTERVAL_MS = 250;
/** For this long, missing nodes may just be starting or restarting. */
const GRACE_MS = 3_000;
/** A client that still receives some of its channels gets this long to move to another node before it is disconnected. */
const MOVE_MS = 2_000;

/** Clients recognize a starting node by this text. */
export const NO_CLUSTER = new HalodError('starting', 'this node waits for the other nodes of its cluster');

/** What to do with a session that this node cannot serve. Both delays count from `UnservedSession.since`. */
interface Treatment {
  readonly error: HalodError;
  readonly notifyAfterMs: number;
  readonly closeAfterMs: number;
}

interface UnservedSession {
  readonly since: number;
  sentError?: HalodError;
}

interface ReachabilityParts extends DeliveryParts {
  readonly sessions: Pick<Sessions, 'admitted'>;
}

export class Reachability {
  readonly #parts: ReachabilityParts;
  #unserved = new Map<Session, UnservedSession>();
  #outage: { readonly since: number; hasWarned: boolean } | null = null;
  #isScanning = false;

  constructor(parts: ReachabilityParts) {
    this.#parts = parts;
    parts.timers.every(CHECK_INTERVAL_MS, (now) => this.#check(now), NOT_URGENT);
  }

  get #hasNoCluster(): boolean {
    return this.#parts.placement.table.members.length === 0;
  }

  #check(now: number): void {
    if (this.#isScanning) return;
    const { health, slices } = this.#parts;
    this.#trackOutage(now);
    if (this.#hasNoCluster || this.#outage !== null || health.unreachableMembers.size > 0)
      slices.start(this.#scan(now));
    else this.#unserved.clear();
  }

  #trackOutage(now: number): void {
    const { health, ports } = this.#parts;
    const error = this.#hasNoCluster ? null : health.outage;
    this.#outage = error && (this.#outage ?? { since: now, hasWarned: false });
    if (this.#outage === null || this.#outage.hasWarned || now - this.#outage.since < GRACE_MS) return;
    this.#outage.hasWarned = true;
    // a node that withdraws has already logged the reason, which is not the network
    if (health.lease.isWithdrawn) return;
    ports.warn?.(
      `${error!.message}, so publishes are refused, and reads and groups may fail; check the other nodes and the network between them`,
    );
  }

  *#scan(now: number): Work {
    this.#isScanning = true;
    const previous = this.#unserved;
    this.#unserved = new Map();
    for (const session of this.#parts.sessions.admitted) {
      const unserved = previous.get(session) ?? { since: now };
      const channels = session.readers().map(({ channel }) => channel);
      const treatment = this.#treatmentOf(channels, unserved.since);
      if (treatment !== null) this.#unserved.set(session, unserved);
      const hasSent = treatment !== null && apply(treatment, session, unserved, now);
      if (hasSent) this.#parts.network.onClientSentAway(this.#parts.slices.now);
      yield (hasSent ? COST.send : COST.check) + channels.length * COST.check;
    }
    this.#isScanning = false;
  }

  /** Returns null if this node can serve a session that reads these channels. */
  #treatmentOf(channels: readonly string[], since: number): Treatment | null {
    const { health } = this.#parts;
    if (this.#hasNoCluster) return { error: NO_CLUSTER, notifyAfterMs: GRACE_MS, closeAfterMs: GRACE_MS + MOVE_MS };
    const { outage } = health;
    if (health.isCutOff) return { error: outage!, notifyAfterMs: 0, closeAfterMs: 0 };
    for (const channel of channels) {
      const error = health.whyCannotRead(channel);
      if (error !== null) return { error, notifyAfterMs: 0, closeAfterMs: MOVE_MS };
    }
    if (outage === null || this.#outage === null) return null;
    // The other nodes seem to be down, but a firewall may be blocking only this node, so each client is disconnected
    // once. A client that connects during the outage has probably found no better node. It may stay, since history,
    // presence and ephemeral messages still work.
    const cameDuringOutage = since > this.#outage.since;
    return { error: outage, notifyAfterMs: GRACE_MS, closeAfterMs: cameDuringOutage ? NEVER : GRACE_MS + MOVE_MS };
  }
}

/** Returns whether it has sent anything. */
function apply(treatment: Treatment, session: Session, unserved: UnservedSession, now: number): boolean {
  const { error, notifyAfterMs, closeAfterMs } = treatment;
  const { sink } = session;
  const mustNotify = now - unserved.since >= notifyAfterMs && unserved.sentError?.code !== error.code;
  if (mustNotify) {
    unserved.sentError = error;
    if (sink.onUnserved) sink.onUnserved(error);
    else session.send({ type: 'error', error: error.toBody() });
  }
  const mustClose = now - unserved.since >= closeAfterMs && !sink.onUnserved;
  if (mustClose) session.closeAfterAnswers(CLOSE.draining, error.message, now);
  return mustNotify || mustClose;
}
