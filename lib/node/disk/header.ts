/**
 * The first record of a history file or a backup: JSON that says whose history follows, and in which format. That
 * format also applies to the other files in its directory. CONTRIBUTING.md lists the formats.
 */

import { VERSION } from '../../base/version.js';
import type { JournalFileKind } from '../../core/log/journal/journal-layout.js';

/** The format that this release writes. It is independent of the versions of the protocol between nodes. */
export const FORMAT = 7;

/** The cluster and the number of slots that history belongs to. A node cannot use history where either differs from its own. */
export interface JournalScope {
  readonly cluster: string;
  readonly slots: number;
}

export interface Header extends JournalScope {
  /** What the file is in a node's journal. Absent in backups, and before format 5. */
  readonly role?: JournalFileKind;
  /** The format of the records. Null in files of releases up to 1.0.0-rc.1, where only each record tells whether it is 1 or 2. */
  readonly records: number | null;
}

export class NewerFormatError extends Error {
  override readonly name = 'NewerFormatError';
  readonly code = 'newer-format';

  constructor(source: string, format: unknown, release: unknown) {
    const writer = typeof release === 'string' && release !== VERSION ? `halod ${release}` : 'a later release of halod';
    super(
      `${source} was written by ${writer} in format ${JSON.stringify(format)}, and this is halod ${VERSION}, ` +
        `which reads formats 1 to ${FORMAT}; use that release or a later one`,
    );
  }
}

export function headerOf({ cluster, slots }: JournalScope, more: Pick<Header, 'role'> = {}): Buffer {
  const versions = { format: FORMAT, records: FORMAT, release: VERSION };
  return Buffer.from(JSON.stringify({ halod: 'history', ...versions, cluster, slots, ...more }));
}

/** Null if the record is not a header. `source` names the file in the error. @throws NewerFormatError */
export function parseHeader(record: Uint8Array, source: string): Header | null {
  let fields: Record<string, unknown> | null;
  try {
    fields = JSON.parse(Buffer.from(record).toString());
  } catch {
    return null;
  }
  if (fields?.['halod'] !== 'history') return null;
  const { format = null, records = null, release, cluster, slots, role } = fields;
  for (const version of [records ?? format, format])
    if (typeof version !== 'number' || version < 1 || version > FORMAT)
      throw new NewerFormatError(source, version, release);
  return { cluster, slots, records, role } as Header;
}
