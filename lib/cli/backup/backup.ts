/**
 * `halod backup`: writes the history of all nodes to one file, in the format of a node's journal. The last record is the
 * end mark, which has the nodes' options and revocations, and says whether the backup is complete.
 */

import { randomBytes } from 'node:crypto';
import { existsSync, fstatSync, fsyncSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { partsOfSlots } from '../../core/log/journal/journal-layout.js';
import { joinRevocations } from '../../node/access/auth/revocation-file.js';
import { type EndMark, endMarkOf, type LackingNode } from '../../node/disk/backup-file.js';
import { encodeSlots, SLOTS_HEADER } from '../../node/disk/backup-slots.js';
import { replaceFile, syncDirectory } from '../../node/disk/directory.js';
import { headerOf } from '../../node/disk/header.js';
import { frameOf } from '../../node/disk/records.js';
import type { Slot } from '../../wire/ids.js';
import { CommandError, UsageError } from '../failure.js';
import { countOf, escaped, formatCount, note, printJson, printLine } from '../output.js';
import type { CommonOptions } from '../request.js';
import { undoOnFailure } from '../undo.js';
import { BackupMerger } from './backup-merger.js';
import { hasChanged, type ReachedNode, type Survey, survey, whyUnreadable } from './backup-survey.js';
import { readInventories, slotsBeyondOwners } from './inventories.js';
import { followLinks } from './link-target.js';
import { openBackupOf } from './member-requests.js';

/** A backup waits this long for a cluster that is changing. That is enough for a dead node to be declared failed. */
const SETTLE_MS = 10_000;
const SURVEY_INTERVAL_MS = 1_000;
const STDOUT = 1;
/** Records are collected up to this size, because a write costs far more than its bytes. */
const WRITE_BYTES = 1024 * 1024;

type BackupOptions = CommonOptions & { readonly partial?: true };
type Write = (bytes: Uint8Array) => Promise<void>;

interface NodeRead {
  readonly node: ReachedNode;
  /** Selects the slots to read. Without it, all slots are read. */
  readonly slots?: ReadonlySet<Slot> | undefined;
}

export async function runBackup(file: string, options: BackupOptions): Promise<void> {
  const found = await surveyWhenSettled(options);
  let bytes = 0;
  const fill = async (write: Write): Promise<EndMark> => {
    const frames: Buffer[] = [];
    let written = 0;
    const flush = (): Promise<void> => {
      written = bytes;
      return write(Buffer.concat(frames.splice(0)));
    };
    const end = await writeBackup(found, options, async (record) => {
      frames.push(frameOf(record));
      bytes += frames.at(-1)!.length;
      if (bytes - written >= WRITE_BYTES) await flush();
    });
    await flush();
    return end;
  };
  const end = await (file === '-' ? intoStdout(fill) : intoFile(file, fill));
  const { lacks, isWhole } = end;
  // `options` has one item for each node that was read
  const nodes = end.options.length;
  if (file === '-') note(`${formatCount(bytes)} bytes of ${countOf(nodes, 'node')}`);
  else if (options.json) printJson({ file, bytes, nodes, whole: isWhole, lacks: lacks.map(({ id }) => id) });
  else printLine(`${escaped(file)} holds the history of ${countOf(nodes, 'node')}, ${formatCount(bytes)} bytes`);
  for (const line of shortcomingsOf(end)) note(line);
}

/** What a user has to know about a backup, as lines to print. */
export function shortcomingsOf({ lacks, isWhole, revocations }: EndMark): string[] {
  const lines = lacks.map((node) => `missing: ${describe(node)}`);
  if (!isWhole) lines.push('the backup is partial: acknowledged messages may be missing');
  else if (lacks.length > 0) lines.push('the backup is whole, because the other nodes have copies of all messages');
  if (revocations === null)
    lines.push(
      'the backup has no revocations, because it is of a release before 1.0.0-rc.4; ' +
        'copy revocations.json from the --data of a node, or revoked tokens work again after a restore',
    );
  return lines;
}

function describe({ id, url, reason }: LackingNode): string {
  return escaped(`node ${id} at ${url} ${reason}`);
}

function incompleteError(whyIncomplete: string, lacks: readonly LackingNode[]): CommandError {
  const reason = `the backup may lack acknowledged messages, because ${whyIncomplete}`;
  const nodes = lacks.map((node) => `  ${describe(node)}`);
  const advice = 'try again when the cluster is whole, or save what is left to another file with --partial';
  const forget = lacks.length > 0 ? ['if failed nodes will never return, remove them with halod forget'] : [];
  return new CommandError('incomplete', [reason, ...nodes, advice, ...forget].join('\n'), { retry: true });
}

async function surveyWhenSettled(options: BackupOptions): Promise<Survey> {
  let found = await survey(options);
  if (options.partial) return found;
  const deadline = performance.now() + SETTLE_MS;
  while ((found.whyIncomplete !== null || !found.isSettled) && performance.now() < deadline) {
    await pause(SURVEY_INTERVAL_MS);
    found = await survey(options);
  }
  if (found.whyIncomplete !== null) throw incompleteError(found.whyIncomplete, found.lacks);
  return found;
}

/** @throws CommandError if messages may be missing and `--partial` is not set; the file then has no end mark */
async function writeBackup(found: Survey, { partial }: BackupOptions, write: Write): Promise<EndMark> {
  await write(headerOf(found.cluster));
  const endMarks = new Map<string, EndMark>();
  const unread = new Map<string, LackingNode>();
  const merger = new BackupMerger();
  for await (const { node, slots } of readsOf(found, merger, () => unread.size > 0)) {
    const writeNew = async (record: Uint8Array): Promise<void> => {
      const newParts = merger.newPartsOf(
        slots === undefined ? record : partsOfSlots(record, (slot) => slots.has(slot)),
      );
      if (newParts.length > 0) await write(newParts);
    };
    try {
      endMarks.set(node.id, await copyNode({ node, slots }, writeNew));
    } catch (error) {
      unread.set(node.id, { id: node.id, url: node.target.node, reason: whyUnreadable(error) });
      if (!partial) break;
    }
  }
  const lacks = [...found.lacks, ...unread.values()];
  let whyIncomplete = unread.size > 0 ? 'a node stopped answering' : found.whyIncomplete;
  if (whyIncomplete === null && (await hasChanged(found))) whyIncomplete = 'the members changed meanwhile';
  if (whyIncomplete !== null && !partial) throw incompleteError(whyIncomplete, lacks);
  if (endMarks.size === 0) throw new CommandError('unreachable', lacks.map(describe).join('\n'), { retry: true });
  const end = {
    lacks,
    isWhole: whyIncomplete === null,
    options: [...endMarks.values()].flatMap((end) => end.options),
    revocations: joinRevocations([...endMarks.values()].map((end) => end.revocations!)),
  };
  await write(endMarkOf(end));
  return end;
}

/**
 * The reads of a backup, in order:
 * 1. Each owner's own slots. A copy may lack old entries that the owner has, and later reads add only newer entries.
 * 2. Nodes that are handing over slots. If their receivers were read first, entries could move between them unseen.
 * 3. All nodes.
 *
 * Steps 2 and 3 read only the slots of which a node had more than the owner has sent, and usually there are none. If
 * that is not known, they read all slots.
 */
async function* readsOf(
  { cluster: { nodes, owners }, reached }: Survey,
  merger: BackupMerger,
  hasReadFailed: () => boolean,
): AsyncIterable<NodeRead> {
  let slots: Set<Slot> | undefined;
  if (reached.length > 1) {
    const inventories = await readInventories(reached);
    const ownerOf = (slot: Slot): string | undefined => nodes[owners[slot]!]?.id;
    for (const node of reached)
      yield { node, slots: new Set(owners.keys().filter((slot) => ownerOf(slot) === node.id)) };
    if (inventories !== null && !hasReadFailed()) slots = slotsBeyondOwners(inventories, ownerOf, merger);
  }
  if (slots?.size === 0) return;
  for (const node of [...reached.filter(({ source }) => source.isHandingOver), ...reached]) yield { node, slots };
}

async function copyNode({ node, slots }: NodeRead, write: Write): Promise<EndMark> {
  const { backup } = await openBackupOf(node.target, slots === undefined ? {} : { [SLOTS_HEADER]: encodeSlots(slots) });
  try {
    return await backup.copy(write);
  } finally {
    backup.close();
  }
}

/** The file is replaced only by a backup that is finished and on the disk. */
async function intoFile(name: string, fill: (write: Write) => Promise<EndMark>): Promise<EndMark> {
  if (existsSync(name) && !statSync(name).isFile())
    throw new UsageError(`${name} is not a regular file; use - to write to standard output`);
  const file = await followLinks(name);
  // backups that overlap must not write to the same file
  const unfinished = `${file}.${randomBytes(4).toString('hex')}.unfinished`;
  const undo = (): void => rmSync(unfinished, { force: true });
  const handle = await open(unfinished, 'wx', 0o600);
  return undoOnFailure(undo, async () => {
    const written = fill((bytes) => handle.writeFile(bytes));
    await written.then(() => handle.sync()).finally(() => handle.close());
    await replaceFile(unfinished, file);
    await syncDirectory(dirname(file));
    return written;
  });
}

async function intoStdout(fill: (write: Write) => Promise<EndMark>): Promise<EndMark> {
  if (!fstatSync(STDOUT).isFile())
    return fill(
      (bytes) => new Promise((ok, fail) => process.stdout.write(bytes, (error) => (error ? fail(error) : ok()))),
    );
  // `process.stdout` does not notice when a full disk takes only a part of a write
  const end = await fill(async (bytes) => writeFileSync(STDOUT, bytes));
  fsyncSync(STDOUT);
  return end;
}
