/** `GET /v1/backup`: all history and revocations that the node holds, as a file for `halod restore`. */
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { HalodError } from '../../../base/errors.js';
import type { NodeOptions } from '../../../config/options.js';
import { storageOptionsOf } from '../../../config/storage-options.js';
import { hasSuccessor } from '../../../core/cluster/membership/successor.js';
import type { Core } from '../../../core/core.js';
import { COPY_STEP_COST } from '../../../core/log/replication/slot-copy.js';
import { endMarkOf, type LackingNode, sourceHeaderOf } from '../../disk/backup-file.js';
import { decodeSlots, INVENTORY_HEADER, inventoryOf, SLOTS_HEADER } from '../../disk/backup-slots.js';
import { frameOf } from '../../disk/records.js';
import type { MemberSettings } from '../../peers/settings/member-settings.js';
import { nextSlice } from '../../process/scheduler.js';

/** Nodes that fail within this time of each other may have left the cluster no time to copy what they had. */
const FAILED_TOGETHER_MS = 60_000;
const STOPPED_LAST = 'has not returned since all nodes stopped, and may have acknowledged the last messages alone';

export interface BackupContext {
  readonly core: Core;
  readonly options: NodeOptions;
  readonly settings: Pick<MemberSettings, 'retentionOptions'>;
}

export async function sendBackup(
  { headers }: IncomingMessage,
  response: ServerResponse,
  { core, options, settings }: BackupContext,
): Promise<void> {
  const isInventory = headers[INVENTORY_HEADER] !== undefined;
  const slots = headers[SLOTS_HEADER]?.toString();
  const includes = slots === undefined ? undefined : decodeSlots(slots);
  if (includes === null) throw new HalodError('bad-request', `${SLOTS_HEADER} is not a valid set of slots`);
  const { id } = core.channels.copies.self;
  const stoppedLast = core.absentMembers.mayHaveStoppedLast.map(({ id, url }) => ({ id, url, reason: STOPPED_LAST }));
  const lost = [...lostNodes(core, options.copies), ...stoppedLast];
  const source = { id, isHandingOver: isHandingOver(core), whenShort: options.whenShort, lost };
  response.writeHead(200, { 'content-type': 'application/octet-stream', 'cache-control': 'no-store' });
  response.write(frameOf(sourceHeaderOf(options, isInventory ? { ...source, isInventory } : source)));
  const closed = once(response, 'close');
  for (const record of isInventory ? inventoryOf(core.channels) : core.channels.backup(includes)) {
    if (!response.write(frameOf(record))) await Promise.race([once(response, 'drain'), closed]);
    // waiting for `drain` would not free the event loop, because for a fast client it comes within the same turn
    await nextSlice(core.slices, COPY_STEP_COST);
    if (response.destroyed) return;
  }
  // the end mark lists the nodes whose history this backup lacks
  const others = core.membership.members().filter((member) => member.id !== id && member.state !== 'left');
  const lacks = [...others.map(({ id, record }) => ({ id, url: record.url, reason: 'was not asked' })), ...lost];
  const appliedOptions = storageOptionsOf({ ...options, ...settings.retentionOptions() });
  const forRestore = { options: [appliedOptions], revocations: core.revocations.all };
  response.end(frameOf(endMarkOf({ lacks, isWhole: lacks.length === 0, ...forRestore })));
}

function isHandingOver({ channels: { store, copies } }: Core): boolean {
  for (const slot of store.slots) {
    if (slot.logs.length === 0 || copies.table?.replicasOf(slot.number).includes(copies.self.id)) continue;
    if (!copies.hasHandedOver(slot)) return true;
  }
  return false;
}

/**
 * The former members that may have had the only copies of some channels, because at least `copies` of them failed
 * together. A node that was replaced does not count, because it will not return.
 */
export function lostNodes({ membership }: Pick<Core, 'membership'>, copies: number): LackingNode[] {
  const members = membership.members();
  const failed = [...membership.forgotten()].filter(
    ({ record }) => record.state !== 'left' && !hasSuccessor(record, members),
  );
  // `failed` is in the order of time, so look at each run of `copies` nodes
  const failedTogether = failed.flatMap(({ forgottenAt }, i) => {
    const group = failed.slice(i, i + copies);
    return group.length === copies && group.at(-1)!.forgottenAt - forgottenAt < FAILED_TOGETHER_MS ? group : [];
  });
  const reason = 'failed together with all other holders of some channels, and is no longer a member';
  return [...new Set(failedTogether)].map(({ record: { id, url } }) => ({ id, url, reason }));
}
