/** What the tests of backups share. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { recordsIn } from '../../lib/node/disk/records.js';

export async function makeDirectory(t: ExecutionContext): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'halod-backup-'));
  t.teardown(() => rm(path, { recursive: true, force: true }));
  return path;
}

/** The answer to `GET /v1/backup`, with its header and its end mark. */
export async function recordsAt(node: { readonly url: string }): Promise<Uint8Array[]> {
  const records: Uint8Array[] = [];
  for await (const record of recordsIn((await fetch(`${node.url}/v1/backup`)).body!)) records.push(record);
  return records;
}
