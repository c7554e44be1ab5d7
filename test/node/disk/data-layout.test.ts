import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { checkAllRead, nodeDirectories } from '../../../lib/node/disk/data-layout.js';

const CASES: readonly { stored: string[]; used: string[]; unread?: string }[] = [
  { stored: [], used: ['.'] },
  { stored: [], used: ['worker-1', 'worker-2'] },
  { stored: ['.'], used: ['.', 'worker-2'] },
  { stored: ['worker-1', 'worker-2'], used: ['worker-1'], unread: 'worker-2' },
  { stored: ['worker-1', 'worker-2', 'worker-3'], used: ['worker-1', 'worker-2'], unread: 'worker-3' },
  { stored: ['.', 'worker-1'], used: ['.'], unread: 'worker-1' },
  { stored: ['.', 'worker-1'], used: ['worker-1', 'worker-2'], unread: '.' },
];

for (const { stored, used, unread } of CASES) {
  test(`with history in [${stored}], nodes use [${used}] and refuse to leave any unread`, (t) => {
    const data = mkdtempSync(join(tmpdir(), 'halod-layout-'));
    t.teardown(() => rmSync(data, { recursive: true }));
    const pathOf = (name: string): string => join(data, name);
    for (const directory of stored.map(pathOf)) {
      mkdirSync(directory, { recursive: true });
      writeFileSync(join(directory, 'history-000001.log'), '');
    }
    t.deepEqual(nodeDirectories(data, used.length), used.map(pathOf));
    const check = (): void => checkAllRead(data, used.map(pathOf));
    if (unread === undefined) t.notThrows(check);
    else t.is(t.throws(check).message.match(/would read (.*), where/)?.[1], pathOf(unread));
  });
}
