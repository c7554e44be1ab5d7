/**
 * The real node core as a simulated program that works in turns of a fixed length. A turn handles what has arrived before it began,
 * and sends one frame to each peer at its end. The simulator's other programs end a turn after each input, so they never batch.
 */

import { TIMINGS } from '../../lib/core/cluster/membership/options.js';
import type { DialFailure } from '../../lib/core/cluster/membership/types.js';
import { Core } from '../../lib/core/core.js';
import type { NodePorts } from '../../lib/core/host/ports.js';
import type { ChannelsOptions } from '../../lib/core/log/options.js';
import type { NodeId } from '../../lib/wire/ids.js';
import {
  fakeSignature,
  idOfKey,
  idOfNumber,
  keyOfNumber,
  verifyFakeSignature,
} from '../../test/sim/membership/member-program.js';
import { SCALING_DEFAULTS } from '../../test/sim/scaling-defaults.js';
import type { DownReason, ProcessPorts, Program } from '../../test/sim/world-hosts.js';

type Input = (now: number) => void;

export class TurnProgram implements Program {
  readonly id: NodeId;
  readonly generation = 1;
  readonly core: Core;
  readonly #ports: ProcessPorts;
  #inputs: Input[] = [];
  #turnMs = 1;
  #turnEndsAt = 0;
  #flushWanted = false;

  constructor(channels: ChannelsOptions, seedUrl: string, ports: ProcessPorts) {
    this.#ports = ports;
    this.id = idOfNumber(ports.host);
    const { id, generation } = this;
    const { url } = ports;
    const key = keyOfNumber(ports.host);
    const identity = { cluster: 'sim', id, key, generation, url, weight: 1, zone: '', version: '1.0.0' };
    const options = {
      membership: { ...identity, seeds: url === seedUrl ? [] : [seedUrl], timing: TIMINGS.local },
      table: { slots: channels.slots, copies: channels.copies, loadTolerance: 0 },
      channels,
      relay: false,
      sessionsPerSecond: 1_000_000,
      tokenLifetimeMs: 86_400_000,
      drainTimeoutMs: 8_000,
      scaling: SCALING_DEFAULTS,
    };
    this.core = new Core(options, this.#nodePorts(key));
  }

  /** The current turn gets a random length, so that the nodes are not in step. */
  setTurn(turnMs: number): void {
    this.#turnMs = turnMs;
    this.#turnEndsAt += turnMs * this.#ports.random.next();
  }

  /** The next turn handles the input. */
  receive(input: Input): void {
    this.#inputs.push(input);
  }

  start(now: number): void {
    this.#turnEndsAt = now;
    this.core.start(now);
  }

  nextWakeAt(): number {
    return this.#turnEndsAt;
  }

  /** Ends one turn and begins the next. */
  tick(now: number): void {
    this.#turnEndsAt = now + this.#turnMs;
    if (this.#flushWanted) {
      this.#flushWanted = false;
      this.core.flush(now);
    }
    if (now >= this.core.nextWakeAt()) this.core.tick(now);
    for (const input of this.#inputs.splice(0)) input(now);
  }

  onLinkUp(peer: string, generation: number, _now: number, dialed?: string): void {
    this.receive((now) => this.core.onLinkUp(peer as NodeId, generation, now, dialed));
  }

  onLinkDown(peer: string, why: DownReason): void {
    this.receive((now) => this.core.onLinkDown(peer as NodeId, why, now));
  }

  onDialFailed(url: string, why: DialFailure): void {
    this.receive((now) => this.core.onDialFailed(url, why, now));
  }

  onMessage(from: string, frame: unknown): void {
    this.receive((now) => this.core.onFrame(from as NodeId, frame as Uint8Array, now));
  }

  #nodePorts(key: Uint8Array): NodePorts {
    const { random, send, close, dial, wallNow } = this.#ports;
    const ignore = (): void => undefined;
    return {
      random,
      dial,
      sendFrame: (peer, url, bytes) => send(peer, url, new Uint8Array(bytes)),
      closeLink: (peer, why, reason) => {
        if (why === 'misbehaved') throw new Error(`a node refused a frame: ${reason}`);
        close(peer);
      },
      closeStuckLink: close,
      flushSoon: () => {
        this.#flushWanted = true;
      },
      sign: (bytes) => fakeSignature(key, bytes),
      verify: verifyFakeSignature,
      nodeIdOf: idOfKey,
      wallNow: () => Math.floor(wallNow()),
      flushSessions: ignore,
      onStateChange: ignore,
      onDrainProgress: ignore,
      onSuperseded: ignore,
      onEvent: ignore,
      log: ignore,
    };
  }
}
