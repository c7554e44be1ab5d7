/** `halod restore`: copies a backup into the `--data` directory of a stopped node, which reads it at its next start. */
import { chmod, copyFile, mkdir, rename } from 'node:fs/promises';
import { checkFormat, journalFile, journalFilesIn, syncToDisk } from '../node/store/directory.js';
import { lockDirectory } from '../node/store/lock.js';
import { type Damage, readHeader, recordsOf } from '../node/store/records.js';
import { CommandError, UsageError } from './failure.js';
import { printJson, printLine } from './output.js';

export async function runRestore(
  file: string,
  options: { readonly data: string; readonly json?: true },
): Promise<void> {
  const { data } = options;
  const backup = readHeader(file);
  if (backup === null) throw new UsageError(`${file} was not written by halod backup`);
  checkUndamaged(file);
  checkFormat(data);
  await mkdir(data, { recursive: true });
  const lock = await lockDirectory(data).catch((error: Error) => {
    throw new CommandError('in-use', `${error.message}; stop the node first`);
  });
  try {
    const existing = journalFilesIn(data);
    // a directory without history can take a backup of any cluster
    const { cluster, slots } = existing.flatMap(({ path }) => readHeader(path) ?? [])[0] ?? backup;
    if (cluster !== backup.cluster || slots !== backup.slots) {
      throw new UsageError(
        `${data} belongs to the cluster ${cluster} with ${slots} slots, and ${file} to ${backup.cluster} with ${backup.slots}`,
      );
    }
    const { path } = journalFile(data, (existing.at(-1)?.number ?? 0) + 1);
    await copyFile(file, `${path}.new`);
    // the copy has the mode of the backup, which others may be able to read
    await chmod(`${path}.new`, 0o600);
    await syncToDisk(`${path}.new`);
    await rename(`${path}.new`, path);
    await syncToDisk(data);
  } finally {
    await lock.release();
  }
  const command = `halod start --data ${data} --cluster ${backup.cluster} --slots ${backup.slots}`;
  if (options.json) printJson({ data, cluster: backup.cluster, slots: backup.slots });
  else printLine(`restored ${file} to ${data}; now start the node on that directory, for example: ${command}`);
}

/** Reads the whole file, because damage is only found while its records are read. */
function checkUndamaged(file: string): void {
  const damages: Damage[] = [];
  for (const _ of recordsOf(file, (damage) => damages.push(damage)));
  if (damages.length === 0) return;
  throw new CommandError('damaged', `${file} cannot be read from byte ${damages[0]!.offset} on`);
}
