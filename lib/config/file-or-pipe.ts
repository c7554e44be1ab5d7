/** Reads the files that options name. A node reads them again later, but a pipe such as `<(…)` gives its content only once. */
import { constants, open, readFile, stat } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';

const POLL_MS = 20;
const WRITER_WAIT_MS = 10_000;

/** What each pipe gave last, by its path. */
const lastContents = new Map<string, Buffer>();

/** A pipe that has nothing new keeps its last content. */
export async function readFileOrPipe(path: string): Promise<Buffer> {
  const stats = await stat(path).catch(() => undefined);
  if (!stats?.isFIFO()) return readFile(path);
  const last = lastContents.get(path);
  const fresh = await (last === undefined ? readFile(path) : readPipeAgain(path));
  if (fresh.length === 0) return last ?? fresh;
  lastContents.set(path, fresh);
  return fresh;
}

/** Returns no bytes if the pipe has no writer, for which `readFile` would wait forever. */
async function readPipeAgain(path: string): Promise<Buffer> {
  const pipe = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
  const parts: Uint8Array[] = [];
  const deadline = performance.now() + WRITER_WAIT_MS;
  try {
    while (performance.now() < deadline) {
      const read = await pipe.read<Buffer>().catch((error: NodeJS.ErrnoException) => {
        if (error.code !== 'EAGAIN') throw error;
      });
      if (!read) await pause(POLL_MS);
      else if (read.bytesRead === 0) return Buffer.concat(parts);
      else parts.push(read.buffer.subarray(0, read.bytesRead));
    }
    throw new Error('it is a pipe whose writer does not finish');
  } finally {
    await pipe.close();
  }
}
