/**
 * `halod backup`: writes the history of all nodes to one file, in the format of a node's data directory, and then an end mark.
 */

import { randomBytes } from 'node:crypto';
import { existsSync, fstatSync, fsyncSync, realpathSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { open, rename } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { partsOfSlots } from '../../core/log/journal/journal-layout.js';
import { joinRevocations } from '../../node/auth/revocation-file.js';
import { type EndMark, endMarkOf, type LackingNode } from '../../node/store/backup-file.js';
import { syncDirectory } from '../../node/store/directory.js';
import { headerOf } from '../../node/store/header.js';
import { Format1Converter } from '../../node/store/legacy.js';
import { frameOf } from '../../node/store/records.js';
import type { Slot } from '../../wire/ids.js';
import { CommandError, UsageError } from '../failure.js';
import { countOf, escaped, formatCount, note, printJson, printLine } from '../output.js';
import type { CommonOptions } from '../request.js';
import { undoOnFailure } from '../undo.js';
import { BackupMerger } from './backup-merger.js';
import { hasChanged, type ReachedNode, reasonOf, type Survey, survey } from './backup-survey.js';
import { NodeBackup } from './node-backup.js';

/** A backup waits this long for a cluster that is changing. That is enough for a dead node to be declared failed. */
const SETTLE_MS = 10_000;
const SURVEY_INTERVAL_MS = 1_000;
const STDOUT = 1;

type BackupOptions = CommonOptions & { readonly partial?: true };
type Write = (bytes: Uint8Array) => Promise<void>;

interface NodeRead {
  readonly node: ReachedNode;
  /** Absent for all slots. */
  readonly includes?: (slot: Slot) => boolean;
}

export async function runBackup(file: string, options: BackupOptions): Promise<void> {
  const found = await surveyWhenSettled(options);
  let bytes = 0;
  const fill = (write: Write): Promise<EndMark> =>
    writeBackup(found, options, (record) => {
      const frame = frameOf(record);
      bytes += frame.length;
      return write(frame);
    });
  const end = await (file === '-' ? intoStdout(fill) : intoFile(file, fill));
  const { lacks, isWhole } = end;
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

function incomplete(doubt: string, lacks: readonly LackingNode[]): CommandError {
  const lines = [
    `the backup may lack acknowledged messages, because ${doubt}`,
    ...lacks.map((n) => `  ${describe(n)}`),
  ];
  const advice = 'try again when the cluster is whole, or save what is left to another file with --partial';
  return new CommandError('incomplete', [...lines, advice].join('\n'), true);
}

async function surveyWhenSettled(options: BackupOptions): Promise<Survey> {
  if (options.partial) return survey(options, true);
  let found = await survey(options, false);
  const end = performance.now() + SETTLE_MS;
  while ((found.doubt !== null || !found.isSettled) && performance.now() < end) {
    await pause(SURVEY_INTERVAL_MS);
    found = await survey(options, false);
  }
  if (found.doubt !== null) throw incomplete(found.doubt, found.lacks);
  return found;
}

/** @throws CommandError before the end mark is written, unless the backup is whole or may be partial */
async function writeBackup(found: Survey, { partial }: BackupOptions, write: Write): Promise<EndMark> {
  const { cluster } = found;
  await write(headerOf(cluster));
  const converter = new Format1Converter();
  const ends = new Map<string, EndMark | null>();
  const unread = new Map<string, LackingNode>();
  const merger = new BackupMerger();
  for (const { node, includes } of readsOf(found)) {
    const writeNew = async (record: Uint8Array): Promise<void> => {
      const news = merger.newPartsOf(includes === undefined ? record : partsOfSlots(record, includes));
      if (news.length > 0) await write(news);
    };
    try {
      ends.set(node.id, await copyNode(node, writeNew, converter));
    } catch (error) {
      unread.set(node.id, { id: node.id, url: node.target.node, reason: reasonOf(error) });
      if (!partial) break;
    }
  }
  const lacks = [...found.lacks, ...unread.values()];
  let doubt = unread.size > 0 ? 'a node stopped answering' : found.doubt;
  if (doubt === null && (await hasChanged(found))) doubt = 'the members changed meanwhile';
  if (doubt !== null && !partial) throw incomplete(doubt, lacks);
  if (ends.size === 0) throw new CommandError('unreachable', lacks.map(describe).join('\n'), true);
  const { copies, acks } = cluster;
  const sent = [...ends.values()].flatMap((end) => (end?.revocations ? [end.revocations] : []));
  const end = {
    lacks,
    isWhole: doubt === null,
    options: [...ends.values()].map((end) => end?.options[0] ?? { copies, ...(acks !== undefined && { acks }) }),
    revocations: sent.length === 0 ? null : joinRevocations(sent),
  };
  await write(endMarkOf(end));
  return end;
}

/**
 * The nodes in the order in which they are read. Owners go first with their own slots, because a copy may have evicted more, and only
 * what follows the first node's entries is added. What a node is handing over is read before the nodes that receive it, or it could
 * pass from one to the other unseen.
 */
function readsOf({ cluster: { nodes, owners }, reached }: Survey): NodeRead[] {
  const ofOwners = reached.map((node) => ({ node, includes: (slot: Slot) => nodes[owners[slot]!]?.id === node.id }));
  const whole = [...reached.filter(({ source }) => source?.isHandingOver), ...reached].map((node) => ({ node }));
  return reached.length === 1 ? whole : [...ofOwners, ...whole];
}

async function copyNode(node: ReachedNode, write: Write, converter: Format1Converter): Promise<EndMark | null> {
  const backup = new NodeBackup(node.target);
  try {
    const source = await backup.open();
    if (source?.id !== node.source?.id) throw new CommandError('unreachable', 'another node answers at its address');
    return await backup.copy(write, converter);
  } finally {
    backup.close();
  }
}

/** The file is replaced only by a backup that is finished and on the disk. */
async function intoFile(name: string, fill: (write: Write) => Promise<EndMark>): Promise<EndMark> {
  if (existsSync(name) && !statSync(name).isFile())
    throw new UsageError(`${name} is not a regular file; use - to write to standard output`);
  const file = existsSync(name) ? realpathSync(name) : name;
  // backups that overlap must not write to the same file
  const unfinished = `${file}.${randomBytes(4).toString('hex')}.unfinished`;
  const undo = (): void => rmSync(unfinished, { force: true });
  const handle = await open(unfinished, 'wx', 0o600);
  return undoOnFailure(undo, async () => {
    const end = await fill((bytes) => handle.writeFile(bytes))
      .then((end) => handle.sync().then(() => end))
      .finally(() => handle.close());
    await rename(unfinished, file);
    await syncDirectory(dirname(file));
    return end;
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
