/** What a world consists of: hosts, the processes on them, their programs, and the links between them. */
import type { DialFailure } from '../../lib/core/cluster/membership/types.js';
import type { Random } from '../../lib/core/runtime/random.js';

/**
 * Why a link is down. `closed`: it broke, or the peer's process has ended. `refused`: it could not be opened. `timeout`: the peer
 * did not answer. `idle`: one of the two programs closed it on purpose, or it was unused for too long.
 */
export type DownReason = 'closed' | 'refused' | 'timeout' | 'idle';

/** The program in a process. All times are those of the process's own monotonic clock, which starts at a random value. */
export interface Program {
  /** The id by which peers know it. */
  readonly id: string;
  readonly generation: number;
  /** A node is not told when its dial leads to a peer with which it has a link, because the real one drops that duplicate. */
  readonly isNode?: boolean;
  start(now: number): void;
  tick(now: number): void;
  /** When `tick` must be called next; infinity if there is nothing to do. */
  nextWakeAt(): number;
  /** `dialed`: the URL, if this program opened the link without knowing the peer's id. */
  onLinkUp(peer: string, generation: number, now: number, dialed?: string): void;
  onLinkDown(peer: string, why: DownReason, now: number): void;
  onDialFailed(url: string, why: DialFailure, now: number): void;
  /** Whether to use a link with `peer`, although it was dialled at `url` to reach another process. The default is yes. */
  belongs?(peer: string, url: string): boolean;
  onMessage(from: string, message: unknown, now: number): void;
  onCommand?(command: string, now: number): void;
  /** The process ends, whatever the reason. Only for checkers, because a killed program would not notice its end. */
  onStop?(): void;
}

/** The functions of the world that a program may use. */
export interface ProcessPorts {
  readonly host: number;
  readonly url: string;
  readonly random: Random;
  /** The content of the host's disk, which a restart may keep or erase. */
  readonly disk: Map<string, unknown>;
  wallNow(): number;
  /** `url`: where to open a link if there is none to this peer. */
  send(peer: string, url: string, message: unknown): void;
  dial(url: string): void;
  /** Reports an event inside the program, so that a trigger can wait for it. */
  reportEvent(name: string): void;
  close(peer: string): void;
  /** Ends the process and closes its links. */
  exit(): void;
  /** Replaces the process with a new one on the same host. */
  restart(): void;
}

export type ProgramFactory = (ports: ProcessPorts) => Program;

export class SimProcess {
  readonly host: number;
  readonly program: Program;
  /** The process's own clock minus the time of the world. */
  clockOffset: number;
  alive = true;
  stalledUntil = 0;
  /** Calls to the program that wait until a stall is over. */
  readonly inbox: (() => void)[] = [];
  wakeScheduledAt = Number.POSITIVE_INFINITY;
  /** Its links and dials; undefined once it has ended. */
  connections: ProcessLinks | undefined = undefined;

  constructor(host: number, program: Program, offset: number) {
    this.host = host;
    this.program = program;
    this.clockOffset = offset;
  }
}

/** `name`: a DNS name with the addresses of all hosts. `balancer`: it picks one. `stranger`: a node that refuses all others. */
export type Route =
  | { readonly kind: 'name' | 'balancer'; readonly hosts: readonly number[] }
  | { readonly kind: 'stranger'; readonly why: 'rejected' | 'incompatible' };

export interface Host {
  readonly index: number;
  readonly url: string;
  process: SimProcess | undefined;
  /** The host neither sends nor answers anything, as when the power is cut. */
  silent: boolean;
  disk: Map<string, unknown>;
  /** The error of its wall clock. */
  skewMs: number;
  /** How often a process was started here. */
  starts: number;
}

export class SimLinkEnd {
  readonly process: SimProcess;
  /** The program was notified that the link is up, and not yet that it is down. */
  open = false;
  /** When the newest message to this end arrives. The next one must not overtake it. */
  lastArrival = 0;
  /** Deliveries to this end that wait because the network is cut, and since when. */
  held: (() => void)[] = [];
  heldSince = 0;
  /** If the opposite process was killed: messages that it sent from this time on are lost. */
  lostSince = Number.POSITIVE_INFINITY;

  constructor(process: SimProcess) {
    this.process = process;
  }
}

export class SimLink {
  readonly dialer: SimLinkEnd;
  readonly acceptor: SimLinkEnd;
  lastUsedAt = 0;
  /** One end has closed the link. Further messages between the two processes use another one. */
  dead = false;

  constructor(dialer: SimProcess, acceptor: SimProcess) {
    this.dialer = new SimLinkEnd(dialer);
    this.acceptor = new SimLinkEnd(acceptor);
  }

  endOf(process: SimProcess): SimLinkEnd {
    return this.dialer.process === process ? this.dialer : this.acceptor;
  }

  opposite(process: SimProcess): SimLinkEnd {
    return this.dialer.process === process ? this.acceptor : this.dialer;
  }
}

export interface SimDial {
  /** Messages to send once the link is open. */
  readonly waiting: unknown[];
}

/** The open links of a process, and the dials that have not ended yet. */
export interface ProcessLinks {
  /** By the peer's id. */
  readonly links: Map<string, SimLink>;
  /** By the peer's id, or by URL if the id is not known. */
  readonly dials: Map<string, SimDial>;
}
