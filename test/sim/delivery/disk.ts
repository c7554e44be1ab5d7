/** The journal of a simulated node, on the disk of its host. */

import { type MemoryFile, MemoryJournal } from '../memory-journal.js';
import type { ProcessPorts } from '../world-hosts.js';

export function journalFilesOn({ disk }: Pick<ProcessPorts, 'disk'>): MemoryFile[] {
  const files = (disk.get('journal') as MemoryFile[] | undefined) ?? [];
  disk.set('journal', files);
  return files;
}

export function journalOn(ports: ProcessPorts): MemoryJournal {
  return new MemoryJournal(journalFilesOn(ports));
}
