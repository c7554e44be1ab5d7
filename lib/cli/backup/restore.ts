/** `halod restore`: copies a backup into the `--data` directory of a stopped node, which reads it at its next start. */

import { existsSync, lchownSync, readdirSync, rmdirSync, rmSync, statSync } from 'node:fs';
import { chmod, copyFile, mkdir, truncate } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { joinRevocations, RevocationFile } from '../../node/access/auth/revocation-file.js';
import { BackupContent } from '../../node/disk/backup-content.js';
import { type EndMark, hasEndMark, parseEndMark } from '../../node/disk/backup-file.js';
import { nodeDirectories } from '../../node/disk/data-layout.js';
import {
  checkFormat,
  isOwnFile,
  journalFile,
  journalFilesIn,
  REVOCATIONS_FILE,
  replaceFile,
  syncDirectory,
  syncToDisk,
} from '../../node/disk/directory.js';
import type { Header } from '../../node/disk/header.js';
import { DirectoryInUseError, lockDirectory } from '../../node/disk/lock.js';
import { type Damage, frameOf, readHeader, recordsOf } from '../../node/disk/records.js';
import { optionsToKeep } from '../../node/disk/restore-options.js';
import { CommandError, UsageError } from '../failure.js';
import { escaped, printJson, printLine } from '../output.js';
import { flagsOf, quoted } from '../start/start-command.js';
import { undoOnFailure } from '../undo.js';
import { shortcomingsOf } from './backup.js';

interface Backup {
  readonly file: string;
  readonly header: Header;
  /** The last record, which says how complete the backup is. Null for a release before 1.0.0-rc.4. */
  readonly end: EndMark | null;
  /** The length of the file without its end mark. */
  readonly historyBytes: number;
}

const ROOT_UID = 0;
const NO_END_MARK =
  'the backup has no end mark, because it is of a release before 1.0.0-rc.4; it may have been cut short';

export async function runRestore(
  file: string,
  options: { readonly data: string; readonly json?: true },
): Promise<void> {
  const [data = options.data] = nodeDirectories(options.data, 1);
  checkFormat(data); // throws if a later release wrote the directory, or if it cannot be read
  const content = new BackupContent();
  const backup = readBackup(file, content);
  const hasOtherHistory = existsSync(data) && content.addFiles(journalFilesIn(data));
  const kept = optionsToKeep(content, { stated: backup.end?.options ?? [], hasOtherHistory }, Date.now());
  await install(backup, data);

  const { cluster, slots } = backup.header;
  const flags = `--data ${quoted(resolve(options.data))} --cluster ${quoted(cluster)} --slots ${slots}${flagsOf(kept.options)}`;
  const command = `halod start ${flags}`;
  const notes = [...notesOn(backup), ...kept.reasons];
  if (options.json) return printJson({ data, cluster, slots, command, notes });
  printLine(escaped(`restored ${file} to ${data}`));
  for (const text of notes) printLine(`note: ${escaped(text)}`);
  printLine(`now start the node with these options, and add your addresses and secrets: ${command}`);
}

function notesOn({ end }: Backup): string[] {
  const impliedEnd: EndMark = { lacks: [], isWhole: true, options: [], revocations: null };
  const notes = shortcomingsOf(end ?? impliedEnd);
  if (end === null) notes.push(NO_END_MARK);
  return notes;
}

/** Reads the whole file, because damage is only found while its records are read. */
function readBackup(file: string, content: BackupContent): Backup {
  if (!statSync(file).isFile())
    throw new UsageError(`${file} is not a regular file; if the backup comes from a pipe, save it to a file first`);
  const header = readHeader(file);
  if (header === null) throw new UsageError(`${file} was not written by halod backup, or was cut short`);
  const refuse = ({ kind, offset }: Damage): never => {
    const why = kind === 'torn' ? 'was cut short' : 'is damaged';
    throw new CommandError('damaged', `${file} ${why}: it cannot be read from byte ${offset} on`);
  };
  let end: EndMark | null = null;
  let historyBytes = statSync(file).size;
  for (const record of recordsOf(file, refuse)) {
    if (end !== null) throw new CommandError('damaged', `${file} is damaged: it goes on after its end mark`);
    end = parseEndMark(record);
    if (end === null) content.add(record);
    else historyBytes -= frameOf(record).length;
  }
  const needsEndMark = hasEndMark(header);
  if (end === null && needsEndMark) throw new CommandError('damaged', `${file} was cut short: it has no end mark`);
  return { file, header, end, historyBytes };
}

async function install(backup: Backup, data: string): Promise<void> {
  const firstCreated = await mkdir(resolve(data), { recursive: true });
  const lock = await lockDirectory(data).catch((error: Error) => {
    const advice = error instanceof DirectoryInUseError ? '; stop the node first' : '';
    throw new CommandError('in-use', error.message + advice);
  });
  const before = new Set(readdirSync(data));
  const undo = (): void => {
    const added = readdirSync(data).filter((name) => isOwnFile(name) && !before.has(name));
    for (const name of added) rmSync(join(data, name), { force: true });
    if (firstCreated !== undefined) removeCreated(resolve(data), firstCreated);
  };
  await undoOnFailure(undo, () => copyInto(data, backup)).finally(() => lock.release());
  if (process.getuid?.() === ROOT_UID) giveToOwner(resolve(data), firstCreated);
}

/** Gives the new files to the owner of `data` or its parent, so that the node can read them after `sudo halod restore`. */
function giveToOwner(data: string, firstCreated: string | undefined): void {
  const { uid, gid } = statSync(firstCreated === undefined ? data : dirname(firstCreated));
  if (uid === ROOT_UID) return;
  const paths = [journalFilesIn(data).at(-1)!.path, join(data, REVOCATIONS_FILE)].filter(existsSync);
  for (let path = data; firstCreated !== undefined && path.startsWith(firstCreated); path = dirname(path))
    paths.push(path);
  for (const path of paths) lchownSync(path, uid, gid);
}

/** Removes `data` and its parents up to `firstCreated`. Parents that are in use by now stay. */
function removeCreated(data: string, firstCreated: string): void {
  rmSync(data, { recursive: true, force: true });
  for (let path = dirname(data); path.startsWith(firstCreated) && readdirSync(path).length === 0; path = dirname(path))
    rmdirSync(path);
}

/** The journal file is renamed into place last, so that no node reads the history without the revocations. */
async function copyInto(data: string, { file, header, end, historyBytes }: Backup): Promise<void> {
  const existing = journalFilesIn(data);
  // a directory without history can take a backup of any cluster
  const { cluster, slots } = existing.flatMap(({ path }) => readHeader(path) ?? [])[0] ?? header;
  if (cluster !== header.cluster || slots !== header.slots) {
    throw new UsageError(
      `${data} belongs to the cluster ${cluster} with ${slots} slots, and ${file} to ${header.cluster} with ${header.slots}`,
    );
  }
  const { path } = journalFile(data, (existing.at(-1)?.number ?? 0) + 1);
  await copyFile(file, `${path}.new`);
  // the copy has the mode of the backup, which others may be able to read
  await chmod(`${path}.new`, 0o600);
  await truncate(`${path}.new`, historyBytes);
  await syncToDisk(`${path}.new`);
  if (end?.revocations?.length) {
    const stored = await new RevocationFile(data, /* nothing to save */ () => []).read();
    await new RevocationFile(data, () => joinRevocations([stored, end.revocations!])).save();
  }
  await replaceFile(`${path}.new`, path);
  await syncDirectory(data);
}
