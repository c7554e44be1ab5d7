/**
 * Checks whether all nodes agree, as they must some time after the last fault: they see every member in its true state and use
 * the same table. A table computed from the members alone must be the same, slot by slot, and each owner must serve its slots.
 */

import { buildTable, type Table } from '../../../lib/core/cluster/table/table.js';
import type { TableMember, TableParameters } from '../../../lib/core/cluster/table/types.js';
import type { NodeProgram } from './node-program.js';
import type { GroundTruth } from './truth.js';

/** Why the nodes disagree with each other or with the truth; undefined if they agree. */
export function findDisagreement(truth: GroundTruth, parameters: TableParameters): string | undefined {
  const { programs } = truth;
  for (const program of programs) {
    const error = errorInView(program, truth);
    if (error !== undefined) return `host ${program.host} ${error}`;
  }
  const [first] = programs;
  if (first === undefined) return undefined;
  const { table } = first.core.placement;
  for (const other of programs.slice(1)) {
    const difference = differenceOf(table, other.core.placement.table);
    if (difference !== undefined) return `hosts ${first.host} and ${other.host} differ in ${difference}`;
  }
  const difference = differenceOf(table, buildTable(parameters, tableMembers(first)));
  if (difference !== undefined) return `the table differs from one computed from its members: ${difference}`;
  return errorInServing(table, truth);
}

/** The table's members according to this node's view. Failed ones, and those known only from others (not `met`), get no slots. */
export function tableMembers({ core }: NodeProgram): TableMember[] {
  return core.membership
    .members()
    .filter(({ record }) => record.state === 'alive' || record.state === 'draining')
    .map(({ id, record, state, met }) => {
      return { id, weight: record.weight, zone: record.zone, live: state !== 'failed' && met };
    });
}

function errorInView({ core }: NodeProgram, truth: GroundTruth): string | undefined {
  if (core.state !== 'serving') return `is ${core.state}`;
  let live = 0;
  for (const { id, state, record } of core.membership.members()) {
    const host = truth.hostOf(id);
    const actual = truth.programOn(host);
    const isDead = state === 'failed' || state === 'left';
    if (actual === undefined && !isDead) return `sees host ${host} as ${state}, but it does not run`;
    if (actual === undefined) continue;
    if (state !== 'alive') return `sees host ${host} as ${state}, but it runs`;
    if (record.generation !== actual.generation) return `knows another generation of host ${host}`;
    live++;
  }
  return live === truth.programs.length ? undefined : `sees ${live} of ${truth.programs.length} nodes`;
}

function differenceOf(a: Table, b: Table): string | undefined {
  const members = (table: Table) => table.members.map((m) => `${m.id} ${m.weight} ${m.zone} ${m.live}`).join();
  if (members(a) !== members(b)) return 'the members of the table';
  if (a.iteration !== b.iteration) return 'the iteration';
  for (let i = 0; i < a.owners.length; i++) if (a.owners[i] !== b.owners[i]) return `the owner of slot ${i}`;
  // `holders` has `copies` elements for each slot
  for (let i = 0; i < a.holders.length; i++) {
    if (a.holders[i] !== b.holders[i]) return `the holders of slot ${Math.floor(i / a.parameters.copies)}`;
  }
  return undefined;
}

/** Checks that each owner serves its slots, and no other node does. */
function errorInServing(table: Table, truth: GroundTruth): string | undefined {
  for (let slot = 0; slot < table.owners.length; slot++) {
    const owner = table.ownerOf(slot);
    if (owner === undefined) return `slot ${slot} has no owner`;
    for (const { id, host, core } of truth.programs) {
      if (core.channels.serves(slot) !== (id === owner))
        return `host ${host} ${id === owner ? 'owns but does not serve' : 'serves but does not own'} slot ${slot}`;
    }
  }
  return undefined;
}
