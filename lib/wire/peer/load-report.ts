/** The load that a node reports every two seconds, in the last fields of a `load` message. */

import { LIMITS } from '../../base/limits.js';
import { isUint } from '../bytes.js';

/** The use of each resource as a fraction of its target: 1 is what a node should use at most. */
export interface NodeUse {
  /** Sessions. */
  readonly clients: number;
  /** Time of its processor core. */
  readonly cpu: number;
  /** Bytes that it sends per second, to clients and to nodes. */
  readonly traffic: number;
  /** Memory that history takes. */
  readonly history: number;
}

/** The limit for a field of `NodeUse`, which is sent in thousandths. Real values are around 1,000. */
const THOUSANDTHS_MAX = 1e9;

export const CROWDS_MAX = 32;

/** What other nodes need to know to send readers to the sender. */
export interface ClientsReport {
  /** Sessions, including those that wait for admission. */
  readonly clients: number;
  /** How many more sessions it can serve. */
  readonly room: number;
  /** Channels large enough that any node may serve their anonymous readers. */
  readonly crowds: readonly string[];
}

/** What the cluster's size is computed from. */
export interface UseReport {
  readonly use: NodeUse;
  /** At least this many nodes were needed for 40 s without a break, within the last 5 min (the usual `riseMs` and `fallMs` of scaling). */
  readonly nodesNeeded: number;
  /** This many nodes would have been enough during all of the last `fallMs`. 0 if the sender has not run for that long. */
  readonly nodesEnough: number;
}

export interface LoadReport extends UseReport {
  readonly clients: ClientsReport;
}

export function packReport({ use, nodesNeeded, nodesEnough, clients }: LoadReport): (number | string)[] {
  const uses = [use.clients, use.cpu, use.traffic, use.history];
  const figures = [...uses.map((fraction) => Math.round(fraction * 1_000)), nodesNeeded, nodesEnough];
  return [...figures, clients.clients, clients.room, ...clients.crowds];
}

/** @throws Error if a field is malformed */
export function unpackReport(fields: readonly unknown[]): LoadReport {
  const fractionAt = (at: number): number => readCount(fields[at], THOUSANDTHS_MAX) / 1_000;
  return {
    use: { clients: fractionAt(0), cpu: fractionAt(1), traffic: fractionAt(2), history: fractionAt(3) },
    nodesNeeded: readCount(fields[4], LIMITS.membersMax),
    nodesEnough: readCount(fields[5], LIMITS.membersMax),
    clients: unpackClients(fields.slice(6)),
  };
}

function unpackClients([clients, room, ...crowds]: readonly unknown[]): ClientsReport {
  if (crowds.length > CROWDS_MAX || !crowds.every((channel) => typeof channel === 'string'))
    throw new Error('malformed load report: not a list of channels');
  return { clients: readCount(clients, Number.MAX_SAFE_INTEGER), room: readCount(room, LIMITS.connectionsMax), crowds };
}

function readCount(value: unknown, max: number): number {
  if (isUint(value) && value <= max) return value;
  throw new Error('malformed load report: not a count within its limit');
}
