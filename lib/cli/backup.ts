/**
 * `halod backup`: writes the history of every node to one file, in the format of a node's data directory. A message that several
 * nodes hold appears several times. That is harmless: duplicates are merged when the file is read.
 */

import { createWriteStream } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { Readable, type Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { isLive } from '../core/membership/types.js';
import { headerOf, NewerFormatError, parseHeader } from '../node/store/header.js';
import { frameOf, replaceHeader } from '../node/store/records.js';
import { CommandError } from './failure.js';
import { formatCount, note, printJson, printLine } from './output.js';
import { type CommonOptions, getCluster, nodeUrl, openStream } from './request.js';

export async function runBackup(file: string, options: CommonOptions): Promise<void> {
  const { nodes, self } = await getCluster(options);
  // for the node that answered, use the address from the command line: its advertised one may not be reachable from here
  const urls = nodes.filter(isLive).map(({ id, url }) => (id === self ? nodeUrl(options.node) : url));
  if (file === '-') {
    const bytes = await writeHistory(urls, options, process.stdout, { end: false });
    note(`${formatCount(bytes)} bytes of ${formatCount(urls.length)} nodes`);
    return;
  }
  const unfinished = `${file}.unfinished`;
  try {
    const bytes = await writeHistory(urls, options, createWriteStream(unfinished, { mode: 0o600 }));
    await rename(unfinished, file);
    if (options.json) printJson({ file, bytes, nodes: urls.length });
    else printLine(`${file} holds the history of ${formatCount(urls.length)} nodes, ${formatCount(bytes)} bytes`);
  } finally {
    await rm(unfinished, { force: true });
  }
}

/** Returns the number of bytes. `end: false` leaves the stream open, as stdout must be. */
async function writeHistory(
  urls: readonly string[],
  options: CommonOptions,
  to: Writable,
  { end = true } = {},
): Promise<number> {
  let bytes = 0;
  async function* parts(): AsyncGenerator<Uint8Array> {
    for (const [i, url] of urls.entries()) {
      const answer = await openStream({ ...options, node: url }, '/v1/backup');
      const replace = (record: Uint8Array): Uint8Array => {
        const header = parseHeader(record, `the history of ${url}`);
        if (header === null) throw new CommandError('damaged', `${url} did not answer with a backup`);
        // the file has one header, with the newest format that a node may have sent; format 1 needs its own for the conversion
        return i > 0 ? new Uint8Array(0) : frameOf(header.records === null ? record : headerOf(header));
      };
      for await (const part of replaceHeader(answer, replace)) {
        bytes += part.length;
        yield part;
      }
    }
  }
  try {
    await pipeline(Readable.from(parts()), to, { end });
  } catch (error) {
    if (error instanceof NewerFormatError) throw error;
    // only errors of the file have a `syscall`: `fetch` hides those of connections in `cause`
    if (error instanceof CommandError || (error as { syscall?: string }).syscall !== undefined) throw error;
    throw new CommandError(
      'unreachable',
      `a node stopped answering during the backup: ${(error as Error).message}`,
      true,
    );
  }
  return bytes;
}
