/**
 * Each chunk of a body is an object of a few hundred bytes, but streams and limits count only its content. So a body in
 * chunks of one byte would take hundreds of times its size, even if it is never read.
 */
import type { Readable } from 'node:stream';

const SMALL_CHUNK_BYTES = 1_024;
/** Most bodies have no more chunks than this, and need no copy. */
const UNJOINED_MAX = 8;

/** Patches the request, so that its buffer and its readers get small chunks joined. Call it before the body arrives. */
export function joinSmallChunks(request: Readable): void {
  const push = request.push.bind(request);
  let smallChunks = 0;
  let joined: Buffer | undefined;
  let joinedBytes = 0;
  const pushJoined = (): boolean => {
    const chunk = joined!.subarray(0, joinedBytes);
    [joined, joinedBytes] = [undefined, 0];
    return push(chunk);
  };
  request.push = (chunk: Buffer | null) => {
    if (chunk === null || chunk.length >= SMALL_CHUNK_BYTES || ++smallChunks <= UNJOINED_MAX) {
      if (joined !== undefined) pushJoined();
      return push(chunk);
    }
    joined ??= Buffer.alloc(2 * SMALL_CHUNK_BYTES);
    joined.set(chunk, joinedBytes);
    joinedBytes += chunk.length;
    return joinedBytes < SMALL_CHUNK_BYTES || pushJoined();
  };
}
