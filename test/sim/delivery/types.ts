/** What goes into a run of the delivery simulation, and what it may find. */
import type { ChannelsOptions } from '../../../lib/core/log/options.js';
import type { Fault, Trigger } from '../world-faults.js';
import type { ClientPlan } from './client-program.js';

export interface DeliveryScenario {
  readonly seed: number;
  readonly profile: string;
  /** Hosts 0 to nodes − 1 run nodes, the others clients. */
  readonly nodes: number;
  /** The zone of each node. By default no node has one. */
  readonly zones?: readonly string[];
  readonly slots: number;
  readonly channels: ChannelsOptions;
  readonly clients: readonly ClientPlan[];
  readonly faults: readonly Fault[];
  readonly triggers: readonly Trigger[];
  readonly faultsEndAt: number;
  /** The system must have recovered this long after `faultsEndAt`. Most runs are checked sooner, see run.ts. */
  readonly recoveryMs: number;
  /** Set if every publish must be answered within this time, whatever happens. */
  readonly answerWithinMs?: number;
  /** Retention removes messages during the run, so gaps are expected. */
  readonly expectsGaps: boolean;
  /** Nodes keep a journal, which survives restarts. */
  readonly journal?: boolean;
  /** Single frames to clients may be lost, while the connection stays open. */
  readonly losesFrames?: boolean;
  /** Set if readers arrive throughout the run (visitors.ts). Their channels are written until this time. */
  readonly visitorsWriteUntil?: number;
}

export interface DeliveryViolation {
  readonly rule: string;
  readonly what: string;
}
