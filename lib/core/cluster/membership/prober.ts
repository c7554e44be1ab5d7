/**
 * Probes this node's neighbours (neighbours.ts) in turn, now and then a random member, and without delay any member that may
 * have failed. A probe is a ping that must be answered with an ack. If none arrives in time, helpers ping the member on this
 * node's behalf. A helper that could not reach the target answers with a nack. A helper that does not answer at all suggests that
 * this node has a problem, not the target.
 */

import type { NodeId } from '../../../wire/ids.js';
import type { MembershipMessage } from '../../../wire/peer/membership.js';
import { assert } from '../../runtime/errors.js';
import { type Random, shuffle } from '../../runtime/random.js';
import type { LocalHealth } from './local-health.js';
import type { Neighbours } from './neighbours.js';
import type { MembershipTiming } from './options.js';
import type { MemberEntry, MembershipView } from './view.js';

/** Maximum number of this node's own probes in flight. Above it, members are only probed in their regular turn. */
const PROBES_MAX = 64;
/** Maximum number of pings in flight on behalf of other nodes. Above it, their requests are ignored. */
const INDIRECT_PINGS_MAX = 256;
/** A helper sends its nack after this share of `probeTimeoutMs`, so that it arrives before the probe has failed. */
const NACK_SHARE = 0.8;
/**
 * Pings and acks queue behind other messages on their link. A probe therefore keeps waiting if its target has sent bulk
 * data within the last `quietMs`. It waits at most `waitMs`, because the link may be broken in only one direction.
 */
const BUSY = { quietMs: 1_000, waitMs: 3_000 } as const;

interface Probe {
  readonly target: MemberEntry;
  /** The target's generation when the probe began. If the target restarts, the probe is discarded. */
  readonly generation: number;
  /** This is the one probe of its interval, not an extra one. */
  readonly isRegular: boolean;
  readonly beganAt: number;
  /** When to ask helpers for indirect probes, and when the probe counts as failed. */
  helpersAt: number;
  deadline: number;
  /** Empty until helpers are asked. */
  helpers: readonly NodeId[];
  /** A set, because a nack may arrive twice. Invariant: all these nodes are in `helpers`. */
  readonly nacks: Set<NodeId>;
}

/** A ping that this node sends as a helper of `prober`. `seq` is the number of the prober's own probe. */
interface IndirectPing {
  readonly target: NodeId;
  readonly prober: NodeId;
  readonly seq: number;
  nackAt: number;
  /** Until this time, an ack is still passed on, even after the nack. */
  deadline: number;
  nacked: boolean;
}

export interface ProberParts {
  readonly view: MembershipView;
  readonly self: MemberEntry;
  readonly neighbours: Neighbours;
  readonly health: LocalHealth;
}

interface ProberPorts {
  send(to: NodeId, message: MembershipMessage): void;
  /** Sends a suspect the claim against it, before the probe. */
  notifySuspect(entry: MemberEntry): void;
  onProbeFailed(entry: MemberEntry, now: number): void;
  /** A suspect answered a probe, directly or through a helper. */
  onProbeAnswered(entry: MemberEntry, now: number): void;
  onReachedByHelper(entry: MemberEntry, by: NodeId): void;
  /** A member answered, after `unreached` members in a row had not. */
  onContactRestored(unreached: number): void;
  random: Random;
}

export class Prober {
  readonly #timing: MembershipTiming;
  readonly #view: MembershipView;
  readonly #self: MemberEntry;
  readonly #neighbours: Neighbours;
  readonly #health: LocalHealth;
  readonly #ports: ProberPorts;
  /** Both maps are by the `seq` of the ping that this node sent. No ping is in both, and none goes to this node itself. */
  readonly #probes = new Map<number, Probe>();
  readonly #indirectPings = new Map<number, IndirectPing>();
  /** When each member last sent bulk data. */
  readonly #busyAt = new WeakMap<MemberEntry, number>();
  #seq = 0;
  #restOfRound: MemberEntry[] = [];
  #regularProbeCount = 0;
  /** Members that have failed to answer since any member last answered. */
  readonly #unreached = new Set<MemberEntry>();
  #nextProbeAt = 0;
  #timeoutsDueAt = Number.POSITIVE_INFINITY;

  constructor(timing: MembershipTiming, { view, self, neighbours, health }: ProberParts, ports: ProberPorts) {
    this.#timing = timing;
    this.#view = view;
    this.#self = self;
    this.#neighbours = neighbours;
    this.#health = health;
    this.#ports = ports;
  }

  get dueAt(): number {
    return Math.min(this.#nextProbeAt, this.#timeoutsDueAt);
  }

  get inFlight(): number {
    return this.#probes.size + this.#indirectPings.size;
  }

  /** The number of members in a row that did not answer. If it is high, this node itself is probably cut off. */
  get unreachedCount(): number {
    return this.#unreached.size;
  }

  start(now: number): void {
    this.#nextProbeAt = now + this.#ports.random.next() * this.#timing.probeIntervalMs;
    // A random first value, so that nodes that start together do not all send their random probes at the same moment.
    this.#regularProbeCount = this.#ports.random.below(this.#timing.randomProbeEvery);
  }

  tick(now: number): void {
    if (now >= this.#timeoutsDueAt) this.#checkTimeouts(now);
    if (now < this.#nextProbeAt) return;
    this.#nextProbeAt = now + this.#timing.probeIntervalMs * this.#health.factor;
    const target = this.#nextTarget();
    if (target) this.#probe(target, now, 'regular');
  }

  /** Probes at once, in addition to the regular probes. With `linkClosed`, asks helpers right away instead of after a timeout. */
  probeNow(entry: MemberEntry, now: number, { linkClosed } = { linkClosed: false }): void {
    for (const [seq, probe] of this.#probes) {
      if (probe.target !== entry || probe.isRegular) continue;
      // The ping may be lost with the old link. Repeat it over a new one, which is refused at once if the process has died.
      if (linkClosed) this.#ports.send(entry.id, { type: 'ping', seq });
      return;
    }
    if (this.#probes.size >= PROBES_MAX) return;
    this.#probe(entry, now, linkClosed ? 'link-closed' : 'extra');
  }

  onBulkData(from: MemberEntry, now: number): void {
    this.#busyAt.set(from, now);
  }

  onPing(from: NodeId, seq: number): void {
    this.#ports.send(from, { type: 'ack', seq });
  }

  onAck(from: NodeId, seq: number, now: number): void {
    const probe = this.#probes.get(seq);
    if (probe) {
      if (probe.target.id !== from) return;
      probe.target.indirectAnswers = 0;
      return this.#onAnswer(seq, probe, now);
    }
    const indirect = this.#indirectPings.get(seq);
    if (indirect?.target !== from) return;
    this.#indirectPings.delete(seq);
    this.#ports.send(indirect.prober, { type: 'indirect-ack', seq: indirect.seq });
  }

  onIndirectAck(from: NodeId, seq: number, now: number): void {
    const probe = this.#probes.get(seq);
    if (!probe?.helpers.includes(from)) return;
    this.#onAnswer(seq, probe, now);
    this.#ports.onReachedByHelper(probe.target, from);
  }

  onNack(from: NodeId, seq: number): void {
    const probe = this.#probes.get(seq);
    if (probe?.helpers.includes(from)) probe.nacks.add(from);
  }

  onPingRequest(from: NodeId, seq: number, target: NodeId, now: number): void {
    if (this.#indirectPings.size >= INDIRECT_PINGS_MAX || target === this.#self.id) return;
    const timeoutMs = this.#timing.probeTimeoutMs;
    const nackAt = now + timeoutMs * NACK_SHARE;
    const deadline = now + timeoutMs * 2;
    const ownSeq = this.#nextSeq();
    this.#indirectPings.set(ownSeq, { target, prober: from, seq, nackAt, deadline, nacked: false });
    this.#timeoutsDueAt = Math.min(this.#timeoutsDueAt, nackAt);
    this.#ports.send(target, { type: 'ping', seq: ownSeq });
  }

  /** The member's address refused a connection, so probes of it are dropped. If this node is a helper, it sends its nack now. */
  onRefused(target: NodeId): void {
    for (const [seq, indirect] of this.#indirectPings) {
      if (indirect.target !== target) continue;
      this.#indirectPings.delete(seq);
      if (!indirect.nacked) this.#ports.send(indirect.prober, { type: 'nack', seq: indirect.seq });
    }
    for (const [seq, probe] of this.#probes) if (probe.target.id === target) this.#probes.delete(seq);
  }

  /** Extends all deadlines by `ms`, because the event loop was blocked. If `stalled`, it also discards all probes in flight. */
  extendDeadlines(now: number, ms: number, stalled: boolean): void {
    if (stalled) this.#probes.clear();
    for (const probe of this.#probes.values()) {
      probe.helpersAt += ms;
      probe.deadline += ms;
    }
    for (const indirect of this.#indirectPings.values()) {
      indirect.nackAt += ms;
      indirect.deadline += ms;
    }
    this.#timeoutsDueAt = Math.min(this.#timeoutsDueAt + ms, now + this.#timing.probeIntervalMs);
  }

  #nextSeq(): number {
    this.#seq = (this.#seq + 1) >>> 0;
    return this.#seq;
  }

  #probe(target: MemberEntry, now: number, kind: 'regular' | 'extra' | 'link-closed'): void {
    assert(target !== this.#self, 'a node never probes itself');
    const seq = this.#nextSeq();
    const factor = this.#health.factor;
    const probe: Probe = {
      target,
      generation: target.record.generation,
      beganAt: now,
      isRegular: kind === 'regular',
      helpersAt: now + this.#timing.probeTimeoutMs * factor,
      deadline: now + this.#timing.probeIntervalMs * factor,
      helpers: [],
      nacks: new Set(),
    };
    this.#probes.set(seq, probe);
    if (target.suspicion) this.#ports.notifySuspect(target);
    this.#ports.send(target.id, { type: 'ping', seq });
    if (kind === 'link-closed') this.#askHelpers(seq, probe);
    this.#timeoutsDueAt = Math.min(this.#timeoutsDueAt, probe.helpersAt, probe.deadline);
  }

  #onAnswer(seq: number, probe: Probe, now: number): void {
    this.#probes.delete(seq);
    probe.target.missedProbes = 0;
    if (probe.target.suspicion) this.#ports.onProbeAnswered(probe.target, now);
    if (probe.isRegular) this.#health.improve();
    const unreached = this.#unreached.size;
    if (unreached === 0) return;
    this.#unreached.clear();
    this.#ports.onContactRestored(unreached);
  }

  #checkTimeouts(now: number): void {
    let due = Number.POSITIVE_INFINITY;
    for (const [seq, indirect] of this.#indirectPings) {
      if (!indirect.nacked && now >= indirect.nackAt) {
        indirect.nacked = true;
        this.#ports.send(indirect.prober, { type: 'nack', seq: indirect.seq });
      }
      if (now >= indirect.deadline) this.#indirectPings.delete(seq);
      else due = Math.min(due, indirect.nacked ? indirect.deadline : indirect.nackAt);
    }
    for (const [seq, probe] of this.#probes) {
      if (now >= probe.deadline && this.#waitsForBusyTarget(probe, now))
        probe.deadline = now + this.#timing.probeTimeoutMs;
      if (!probe.target.live || probe.target.record.generation !== probe.generation) {
        this.#probes.delete(seq);
      } else if (now >= probe.deadline) {
        this.#probes.delete(seq);
        this.#onTimeout(probe, now);
      } else {
        if (probe.helpers.length === 0 && now >= probe.helpersAt) this.#askHelpers(seq, probe);
        const willAskHelpers = probe.helpers.length === 0 && probe.helpersAt > now;
        due = Math.min(due, willAskHelpers ? probe.helpersAt : probe.deadline);
      }
    }
    this.#timeoutsDueAt = due;
  }

  #waitsForBusyTarget({ target, beganAt }: Probe, now: number): boolean {
    const busyAt = this.#busyAt.get(target);
    return busyAt !== undefined && now - busyAt < BUSY.quietMs && now - beganAt < BUSY.waitMs;
  }

  #onTimeout(probe: Probe, now: number): void {
    const silentHelpers = probe.helpers.length - probe.nacks.size;
    assert(silentHelpers >= 0, 'only nacks of helpers count');
    this.#health.degrade(probe.helpers.length === 0 ? 1 : silentHelpers);
    // A nack from a helper shows that this node itself can still send and receive.
    if (probe.nacks.size === 0) this.#unreached.add(probe.target);
    probe.target.missedProbes += 1;
    this.#ports.onProbeFailed(probe.target, now);
  }

  #askHelpers(seq: number, probe: Probe): void {
    probe.helpers = this.#helpersFor(probe.target);
    for (const helper of probe.helpers)
      this.#ports.send(helper, { type: 'ping-request', seq, target: probe.target.id });
  }

  #helpersFor(target: MemberEntry): NodeId[] {
    const suitable = this.#neighbours.watched.filter(
      (entry) => entry !== target && entry !== this.#self && entry.live && entry.state !== 'suspect',
    );
    const chosen: NodeId[] = [];
    while (chosen.length < this.#timing.helpers && suitable.length > 0) {
      const at = this.#ports.random.below(suitable.length);
      chosen.push((suitable[at] as MemberEntry).id);
      suitable[at] = suitable[suitable.length - 1] as MemberEntry;
      suitable.pop();
    }
    return chosen;
  }

  /** Goes through all neighbours in rounds, each in a new random order, so that none waits much longer than two rounds. */
  #nextTarget(): MemberEntry | undefined {
    this.#regularProbeCount += 1;
    if (this.#regularProbeCount % this.#timing.randomProbeEvery === 0) {
      const entry = this.#view.entries[this.#ports.random.below(this.#view.entries.length)];
      if (entry?.live && entry !== this.#self) return entry;
    }
    // first the rest of the current round, then a new one
    for (let round = 0; round < 2; round++) {
      for (let next = this.#restOfRound.pop(); next; next = this.#restOfRound.pop()) if (next.live) return next;
      this.#restOfRound = shuffle(
        this.#neighbours.watched.filter((entry) => entry.live && entry !== this.#self),
        this.#ports.random,
      );
    }
    return undefined;
  }
}
