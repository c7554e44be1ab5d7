/**
 * Runs the membership protocol of a node, without the rest of the node, as a program of the simulated world. Signatures are cheap
 * imitations, each frame has the digest of the sender's view, and a joining node becomes alive once it has synchronised its view.
 * If a node learns of a process with its own id and a higher generation, it restarts with an even higher one if it has just
 * started, and otherwise exits.
 */

import { Packr } from 'msgpackr';
import { hashText } from '../../../lib/core/cluster/membership/hash.js';
import { Membership } from '../../../lib/core/cluster/membership/membership.js';
import type { MembershipTiming } from '../../../lib/core/cluster/membership/options.js';
import type { DialFailure, MemberState } from '../../../lib/core/cluster/membership/types.js';
import type { NodeId } from '../../../lib/wire/ids.js';
import {
  decodeMembership,
  encodeMembership,
  type MemberRecord,
  type MembershipMessage,
} from '../../../lib/wire/peer/membership.js';
import type { ProcessPorts, Program } from '../world-hosts.js';
import { FRAME_HEADER_BYTES, sizeOfMessage } from './codec-size.js';

export interface SimFrame {
  readonly digest: string;
  readonly message: MembershipMessage;
}

/** What a program reports to the checkers. */
export interface MemberListener {
  onTransition(
    host: number,
    id: NodeId,
    from: MemberState | undefined,
    to: MemberState,
    record: MemberRecord,
    because: string,
  ): void;
  /** Called for every frame that a node sends, even if the network drops it. */
  onSend(host: number, frame: SimFrame): void;
  /** A real node would now build a new table. */
  onTableBuilt(host: number): void;
  /** The node has learned of a higher generation of itself. `exits`: it exits instead of restarting. */
  onSuperseded(host: number, exits: boolean): void;
}

export interface MemberOptions {
  readonly timing: MembershipTiming;
  /** The URLs that the node on a host gets as seeds. */
  readonly seeds: (host: number) => readonly string[];
  /** The number that gives a host's node its key and id; default: the host's own. Hosts with the same number share both. */
  readonly identityOf?: (host: number) => number;
  readonly weightOf?: (host: number) => number;
  /** Whether the node starts as a full member, for clusters that start with complete views. */
  readonly startAsMember?: boolean;
}

const ID_CHARACTERS = 'abcdefghijklmnopqrstuvwxyz234567';
/** A process younger than this that learns of a higher generation of itself restarts with an even higher one. */
const GENERATION_CHECK_MS = 30_000;
/** How often a process may restart with a higher generation. Otherwise two processes with one key would do that forever. */
const RESTARTS_MAX = 2;
/** How long a leaving node is `draining`, and then `left`, before it exits. */
const LEAVE_STEP_MS = 600;
const JOIN_CHECK_INTERVAL_MS = 50;

/** The results of `idOfNumber`. */
const ids: NodeId[] = [];

/** The id of the node with this number, which is the same in all runs. */
export function idOfNumber(n: number): NodeId {
  ids[n] ??= Array.from({ length: 20 }, (_, i) => ID_CHARACTERS[hashText(`${n} ${i}`, i) & 31]).join('') as NodeId;
  return ids[n] as NodeId;
}

/** The public key of that node: just the number. */
export function keyOfNumber(n: number): Uint8Array {
  const key = new Uint8Array(32);
  new DataView(key.buffer).setUint32(0, n);
  return key;
}

export function idOfKey(key: Uint8Array): NodeId {
  const [a = 0, b = 0, c = 0, d = 0] = key;
  return idOfNumber(((a << 24) | (b << 16) | (c << 8) | d) >>> 0);
}

/** 64 bytes that depend on key and content, so that the signature of other content does not match. */
export function fakeSignature(key: Uint8Array, bytes: Uint8Array): Uint8Array {
  let hash = new DataView(key.buffer, key.byteOffset).getUint32(0) ^ 0x5bd1e995;
  for (const byte of bytes) hash = Math.imul(hash ^ byte, 0x01000193);
  const signature = new Uint8Array(64);
  new DataView(signature.buffer).setInt32(0, hash);
  return signature;
}

export function verifyFakeSignature(key: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean {
  return fakeSignature(key, bytes).every((byte, i) => byte === signature[i]);
}

const packr = new Packr({ useRecords: false });

/** Really encodes frames, as some runs do to test the codec. The others pass on the objects. */
export const frameCodec = {
  encode: (frame: unknown): Uint8Array => {
    const { digest, message } = frame as SimFrame;
    return packr.pack([digest, encodeMembership(message)]);
  },
  decode: (bytes: Uint8Array): SimFrame => {
    const [digest, element] = packr.unpack(bytes) as [string, unknown[]];
    return { digest, message: decodeMembership(element) };
  },
};

export function frameSize(frame: unknown): number {
  return FRAME_HEADER_BYTES + sizeOfMessage((frame as SimFrame).message);
}

export function frameType(frame: unknown): string {
  return (frame as SimFrame).message.type;
}

export class MemberProgram implements Program {
  readonly isNode = true;
  readonly id: NodeId;
  readonly generation: number;
  readonly membership: Membership;
  readonly #ports: ProcessPorts;
  readonly #listener: MemberListener;
  #startedWallMs = 0;
  /** When to take the next step of leaving. */
  #leaveStepAt = Number.POSITIVE_INFINITY;
  /** When to check next whether the node may finish joining. */
  #joinCheckAt = Number.POSITIVE_INFINITY;

  constructor(options: MemberOptions, ports: ProcessPorts, listener: MemberListener) {
    this.#ports = ports;
    this.#listener = listener;
    const identity = options.identityOf?.(ports.host) ?? ports.host;
    const key = keyOfNumber(identity);
    this.id = idOfNumber(identity);
    const lastGeneration = (ports.disk.get('generation') as number | undefined) ?? 0;
    this.generation = Math.max(lastGeneration + 1, Math.floor(ports.wallNow()));
    ports.disk.set('generation', this.generation);
    const seeds = options.seeds(ports.host).filter((seed) => seed !== ports.url);
    this.membership = new Membership(
      {
        cluster: 'sim',
        id: this.id,
        key,
        generation: this.generation,
        url: ports.url,
        weight: options.weightOf?.(ports.host) ?? 1,
        zone: '',
        version: '1.0.0',
        seeds,
        state: options.startAsMember || seeds.length === 0 ? 'alive' : 'joining',
        timing: options.timing,
      },
      {
        send: (to, url, message) => {
          const frame: SimFrame = { digest: this.membership.digest(), message };
          listener.onSend(ports.host, frame);
          ports.send(to, url, frame);
        },
        dial: (url) => ports.dial(url),
        close: (peer) => ports.close(peer),
        ban: (peer) => ports.close(peer),
        sign: (bytes) => fakeSignature(key, bytes),
        verify: verifyFakeSignature,
        nodeIdOf: idOfKey,
        random: ports.random,
        onViewChange: () => undefined,
        onSuperseded: (generation) => this.#onSuperseded(generation),
        onTransition: (id, from, to, record, because) =>
          listener.onTransition(ports.host, id, from, to, record, because),
      },
    );
  }

  start(now: number): void {
    this.#startedWallMs = this.#ports.wallNow();
    if (this.membership.self.state === 'joining') this.#joinCheckAt = now + JOIN_CHECK_INTERVAL_MS;
    this.membership.start(now);
  }

  tick(now: number): void {
    this.membership.tick(now);
    if (now >= this.#joinCheckAt) {
      this.#joinCheckAt = now + JOIN_CHECK_INTERVAL_MS;
      if (this.membership.hasSynced(now)) {
        this.#joinCheckAt = Number.POSITIVE_INFINITY;
        this.membership.setState('alive', now);
      }
    }
    if (now >= this.#leaveStepAt) {
      if (this.membership.self.state === 'draining') {
        this.membership.setState('left', now);
        this.#leaveStepAt = now + LEAVE_STEP_MS;
      } else {
        this.#leaveStepAt = Number.POSITIVE_INFINITY;
        this.#ports.exit();
      }
    }
    this.#reportTableIfDue(now);
  }

  nextWakeAt(): number {
    return Math.min(this.membership.nextWakeAt(), this.#leaveStepAt, this.#joinCheckAt);
  }

  onLinkUp(peer: string, generation: number, now: number, dialed?: string): void {
    this.membership.onLinkUp(peer as NodeId, generation, now, dialed);
    this.#reportTableIfDue(now);
  }

  onLinkDown(peer: string, why: 'closed' | 'refused' | 'timeout' | 'idle', now: number): void {
    this.membership.onLinkDown(peer as NodeId, why, now);
    this.#reportTableIfDue(now);
  }

  onDialFailed(url: string, why: DialFailure): void {
    this.membership.onDialFailed(url, why);
  }

  onMessage(from: string, message: unknown, now: number): void {
    const frame = message as SimFrame;
    this.membership.onMessage(from as NodeId, frame.message, now);
    this.membership.onDigest(from as NodeId, frame.digest, now);
    this.#reportTableIfDue(now);
  }

  /** `leave`: the node drains, leaves and exits. */
  onCommand(command: string, now: number): void {
    if (command !== 'leave' || this.membership.self.state === 'left') return;
    this.#joinCheckAt = Number.POSITIVE_INFINITY;
    this.membership.setState('draining', now);
    this.#leaveStepAt = now + LEAVE_STEP_MS;
  }

  #reportTableIfDue(now: number): void {
    if (this.membership.takeTableChange(now)) this.#listener.onTableBuilt(this.#ports.host);
  }

  #onSuperseded(generation: number): void {
    const { disk, random } = this.#ports;
    const hasJustStarted = this.#ports.wallNow() - this.#startedWallMs < GENERATION_CHECK_MS;
    const restarts = (disk.get('restarts') as number | undefined) ?? 0;
    const mustExit = !hasJustStarted || restarts >= RESTARTS_MAX;
    this.#listener.onSuperseded(this.#ports.host, mustExit);
    if (mustExit) return this.#ports.exit();
    disk.set('restarts', restarts + 1);
    // If two processes with one key restart at the same moment, they must not get the same generation again.
    disk.set('generation', generation + random.below(1_000));
    this.#ports.restart();
  }
}
