/** A link between two processes, with the state of both ends. `network-wires.ts` transports its messages. */
import type { SimProcess } from './world.js';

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
