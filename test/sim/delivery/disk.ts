/** The journal of a simulated node, on the disk of its host. */

import type { JournalPort } from '../../../lib/core/channel/ports.js';
import type { ProcessPorts } from '../world-hosts.js';

/** The journal's files, oldest first, each a list of records. */
export function journalFilesOn({ disk }: ProcessPorts): Uint8Array[][] {
  const files = (disk.get('journal') as Uint8Array[][] | undefined) ?? [];
  disk.set('journal', files);
  return files;
}

export function journalOn(ports: ProcessPorts): JournalPort {
  return {
    append: (record) => void journalFilesOn(ports).at(-1)!.push(record),
    begin: () => void journalFilesOn(ports).push([]),
    complete: () => {
      const files = journalFilesOn(ports);
      files.splice(0, files.length - 1); // all but the newest, which replaces them
    },
  };
}
