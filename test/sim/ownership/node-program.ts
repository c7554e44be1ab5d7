/**
 * Runs the real node core, without clients, as a program of the simulated world. Frames have their real bytes, but signatures
 * are cheap imitations. The class of the core is an option, so that mutants can run too.
 */

import type { ClusterEvent } from '../../../lib/core/cluster/events.js';
import type { MembershipTiming } from '../../../lib/core/cluster/membership/options.js';
import type { DialFailure } from '../../../lib/core/cluster/membership/types.js';
import type { TableParameters } from '../../../lib/core/cluster/table/types.js';
import { Core } from '../../../lib/core/core.js';
import type { NodePorts, NodeState } from '../../../lib/core/host/ports.js';
import type { ChannelsOptions } from '../../../lib/core/log/options.js';
import type { NodeId } from '../../../lib/wire/ids.js';
import { savedMembershipOn } from '../membership/cluster-memory.js';
import { fakeSignature, idOfKey, idOfNumber, keyOfNumber, verifyFakeSignature } from '../membership/member-program.js';
import { SCALING_DEFAULTS } from '../scaling-defaults.js';
import type { DownReason, ProcessPorts, Program } from '../world-hosts.js';

/** Notifies the checkers as soon as something changes. */
export interface NodeProgramListener {
  /** A member changed in this node's view, possibly the node itself. */
  onMemberChange(program: NodeProgram, change: Extract<ClusterEvent, { type: 'member' }>): void;
  /** The node has adopted a new table. */
  onTableChange(program: NodeProgram): void;
  onStateChange(program: NodeProgram, state: NodeState): void;
  /** The node closed the link with a peer, because the peer sent something invalid. */
  onMisbehaved(program: NodeProgram, why: string): void;
  /** The process ends, whatever the reason. */
  onStop(program: NodeProgram): void;
}

export interface NodeProgramOptions {
  readonly table: TableParameters;
  readonly channels: ChannelsOptions;
  readonly timing: MembershipTiming;
  readonly seeds: readonly string[];
  /** The number that gives the node its key and id; by default that of its host. */
  readonly identity?: number;
  /** The URL that the node advertises; by default that of its host. */
  readonly advertise?: string;
  readonly bootstrap?: boolean;
  readonly drainTimeoutMs: number;
  readonly listener: NodeProgramListener;
}

export class NodeProgram implements Program {
  readonly isNode = true;
  readonly id: NodeId;
  readonly generation: number;
  readonly host: number;
  readonly core: Core;
  /** The URLs of the members that the core has reported as alive but out of reach. */
  readonly unreachable = new Set<string>();
  /** By the process's own clock. */
  startedAt = 0;
  readonly #ports: ProcessPorts;
  readonly #listener: NodeProgramListener;
  /** Peers whose silent links the core has closed. Their end is reported as `closed`, not `idle`, so that it probes them. */
  readonly #cutLinks = new Set<string>();
  #flushWanted = false;
  #exitWanted = false;

  constructor(options: NodeProgramOptions, ports: ProcessPorts) {
    this.#ports = ports;
    this.#listener = options.listener;
    this.host = ports.host;
    this.id = idOfNumber(options.identity ?? ports.host);
    const key = keyOfNumber(options.identity ?? ports.host);
    const lastGeneration = (ports.disk.get('generation') as number | undefined) ?? 0;
    this.generation = Math.max(lastGeneration + 1, Math.floor(ports.wallNow()));
    ports.disk.set('generation', this.generation);
    this.core = new Core(
      {
        membership: {
          cluster: 'sim',
          id: this.id,
          key,
          generation: this.generation,
          url: options.advertise ?? ports.url,
          weight: 1 + (ports.host % 3),
          zone: ports.host % 2 === 0 ? 'a' : 'b',
          version: '2.0.0',
          seeds: options.seeds.filter((url) => url !== ports.url),
          omitsOwnSeed: options.seeds.includes(ports.url),
          bootstrap: options.bootstrap ?? false,
          timing: options.timing,
        },
        table: options.table,
        channels: options.channels,
        relay: false,
        sessionsPerSecond: 200,
        tokenLifetimeMs: 86_400_000,
        drainTimeoutMs: options.drainTimeoutMs,
        scaling: SCALING_DEFAULTS,
      },
      this.#nodePorts(key),
    );
  }

  start(now: number): void {
    this.startedAt = now;
    this.core.start(now);
    this.#endTurn(now);
  }

  tick(now: number): void {
    this.core.tick(now);
    this.#endTurn(now);
  }

  nextWakeAt(): number {
    return this.core.nextWakeAt();
  }

  onLinkUp(peer: string, generation: number, now: number, dialed?: string): void {
    this.core.onLinkUp(peer as NodeId, generation, now, dialed);
    this.#endTurn(now);
  }

  onLinkDown(peer: string, why: DownReason, now: number): void {
    this.core.onLinkDown(peer as NodeId, this.#cutLinks.delete(peer) ? 'closed' : why, now);
    this.#endTurn(now);
  }

  onDialFailed(url: string, why: DialFailure, now: number): void {
    this.core.onDialFailed(url, why, now);
    this.#endTurn(now);
  }

  belongs(peer: string, url: string): boolean {
    return this.core.membership.belongs(peer as NodeId, url);
  }

  onMessage(from: string, message: unknown, now: number): void {
    this.core.onFrame(from as NodeId, message as Uint8Array, now);
    this.#endTurn(now);
  }

  onCommand(command: string, now: number): void {
    if (command === 'drain') this.core.drain(now);
    this.#endTurn(now);
  }

  onStop(): void {
    this.#listener.onStop(this);
  }

  /** Sends what the turn produced, and ends the process if the core wants that. */
  #endTurn(now: number): void {
    // a flush may request another one; the limit prevents an endless loop
    for (let flushes = 0; flushes < 8 && this.#flushWanted; flushes++) {
      this.#flushWanted = false;
      this.core.flush(now);
    }
    if (this.#exitWanted) this.#ports.exit();
  }

  #nodePorts(key: Uint8Array): NodePorts {
    const ports = this.#ports;
    const listener = this.#listener;
    return {
      random: ports.random,
      savedMembership: savedMembershipOn(ports),
      sendFrame: (peer, url, bytes) => ports.send(peer, url, new Uint8Array(bytes)),
      closeLink: (peer, why, reason) => {
        if (why === 'misbehaved') listener.onMisbehaved(this, reason);
        ports.close(peer);
      },
      closeStuckLink: (peer) => {
        this.#cutLinks.add(peer);
        ports.close(peer);
      },
      onUnreachable: (_peer, url) => this.unreachable.add(url),
      dial: (url) => ports.dial(url),
      flushSoon: () => {
        this.#flushWanted = true;
      },
      flushSessions: () => undefined,
      sign: (bytes) => fakeSignature(key, bytes),
      verify: verifyFakeSignature,
      nodeIdOf: idOfKey,
      wallNow: () => Math.floor(ports.wallNow()),
      onStateChange: (state) => {
        listener.onStateChange(this, state);
        if (state === 'left') this.#exitWanted = true;
      },
      onDrainProgress: () => undefined,
      onSuperseded: () => {
        this.#exitWanted = true;
      },
      onEvent: (event) => {
        switch (event.type) {
          case 'member':
            return listener.onMemberChange(this, event);
          case 'table':
            return listener.onTableChange(this);
          default:
            event satisfies never;
        }
      },
      log: () => undefined,
    };
  }
}
