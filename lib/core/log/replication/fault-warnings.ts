/**
 * Warns of replication faults that last or keep coming back. Short ones are ordinary: a framework blocks its process for
 * seconds while it loads a route, and other nodes take that for a failure.
 */

import { TIMEOUTS } from '../../../base/timeouts.js';
import { NOT_URGENT } from '../../runtime/timers.js';
import type { ChannelsOptions } from '../options.js';
import type { ChannelsPorts } from '../ports.js';
import type { Copies } from './copies.js';

const CHECK_INTERVAL_MS = 1_000;
/** The warning of a lost lease needs this many losses within `LOSSES_WINDOW_MS`. */
const LOSSES_MIN = 3;
const LOSSES_WINDOW_MS = 3_600_000;

const ONE_ZONE_LEFT =
  'this node reaches no other zone, so it acknowledges messages that only its own zone holds; ' +
  'check the nodes in the other zones, and the network between the zones';
const STALLED = 'this node was stalled for so long that it refuses the reads and publishes that have waited';
const UNANSWERED = 'too few other nodes answer in time, so this node refuses reads and publishes until they do';
const OFTEN_STALLED =
  'this node was stalled repeatedly, and refused reads and publishes each time; ' +
  'look for code that blocks the event loop, and check the CPU limit and swapping';
const OFTEN_UNANSWERED =
  'too few other nodes have answered in time repeatedly, and this node refused reads and publishes each time; ' +
  'check their load and the network, and use --preset wan for long round trips';

type Ports = Pick<ChannelsPorts, 'timers' | 'notice' | 'warn'>;

export class FaultWarnings {
  readonly #ports: Ports;
  /** The latest losses of the lease. A loss within `lastingMs` of the one before is part of the same event, and is left out. */
  #lostAt: number[] = [];

  constructor({ acks }: Pick<ChannelsOptions, 'acks'>, copies: Copies, ports: Ports) {
    this.#ports = ports;
    this.#warnIfLasting(
      () => copies.isShortAfterFailure,
      () => describeFewCopies(copies.requiredHolders, acks),
    );
    this.#warnIfLasting(
      () => copies.otherZones.areLost && !copies.refusesPublishes,
      () => ONE_ZONE_LEFT,
    );
  }

  /** A lease that stays lost is an outage, of which clients/reachability.ts warns. */
  onLeaseLost({ followsStall }: { readonly followsStall: boolean }, now: number): void {
    this.#ports.notice?.(followsStall ? STALLED : UNANSWERED);
    if (this.#lostAt.some((at) => now - at < TIMEOUTS.lastingMs)) return;
    this.#lostAt = [...this.#lostAt, now].filter((at) => now - at < LOSSES_WINDOW_MS).slice(-LOSSES_MIN);
    if (this.#lostAt.length === LOSSES_MIN) this.#ports.warn?.(followsStall ? OFTEN_STALLED : OFTEN_UNANSWERED);
  }

  /** Warns once each time that the fault has lasted. This node's own stalls do not count, because it learns nothing in them. */
  #warnIfLasting(isFaulty: () => boolean, describe: () => string): void {
    const { timers } = this.#ports;
    const runningTime = timers.stalls.withoutStalls(CHECK_INTERVAL_MS);
    let fault: { readonly since: number; hasWarned: boolean } | null = null;
    const check = (): void => {
      fault = isFaulty() ? (fault ?? { since: runningTime(), hasWarned: false }) : null;
      if (fault === null || fault.hasWarned || runningTime() - fault.since < TIMEOUTS.lastingMs) return;
      fault.hasWarned = true;
      this.#ports.warn?.(describe());
    };
    timers.every(CHECK_INTERVAL_MS, check, NOT_URGENT);
  }
}

function describeFewCopies(holders: number, acks: number): string {
  const copies = holders === 1 ? 'a single copy' : `${holders} copies`;
  return (
    `too few nodes are up after a failure, so this node acknowledges messages with ${copies} instead of ${acks}, ` +
    'as --when-short allows; start another node'
  );
}
