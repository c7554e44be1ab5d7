/**
 * Node.js encrypts a whole write at once, and keeps a buffer of that size until the connection closes. A client that has
 * once caught up on 1 MiB would thus take 1 MiB for good. So a long write is passed on in pieces, each when the last is done.
 */
import { Socket } from 'node:net';

/** With the overhead of a TLS record, it fits into the buffer of 16 KiB that Node.js allocates anyway. */
export const PIECE_BYTES = 16_000;

type Done = (error?: Error | null) => void;
type Chunks = { chunk: Buffer | string; encoding: BufferEncoding }[];

/**
 * Does nothing unless the stream is a TLS socket that writes with the methods of `net.Socket`. The socket's `writableLength` and
 * events stay as they are.
 */
export function keepTlsWritesShort(stream: object): void {
  if (!(stream instanceof Socket && 'encrypted' in stream)) return;
  if (stream._write !== Socket.prototype._write || stream._writev !== Socket.prototype._writev) return;
  stream._write = write;
  stream._writev = writeMany;
}

function write(this: Socket, chunk: Buffer | string, encoding: BufferEncoding, done: Done): void {
  if (chunk.length <= PIECE_BYTES) Socket.prototype._write.call(this, chunk, encoding, done);
  else writeInPieces(this, [{ chunk, encoding }], done);
}

function writeMany(this: Socket, chunks: Chunks, done: Done): void {
  const length = chunks.reduce((sum, { chunk }) => sum + chunk.length, 0);
  if (length <= PIECE_BYTES) Socket.prototype._writev!.call(this, chunks, done);
  else writeInPieces(this, chunks, done);
}

function writeInPieces(socket: Socket, chunks: Chunks, done: Done): void {
  const pieces = piecesOf(chunks);
  const writeNext: Done = (error) => {
    const piece = error || socket.destroyed ? undefined : pieces.next().value;
    if (piece === undefined) done(error);
    else Socket.prototype._write.call(socket, piece, 'buffer' as BufferEncoding, writeNext);
  };
  writeNext();
}

function* piecesOf(chunks: Chunks): Generator<Buffer, undefined> {
  let parts: Buffer[] = [];
  let room = PIECE_BYTES;
  for (const { chunk, encoding } of chunks) {
    let rest = typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk;
    while (rest.length >= room) {
      const last = rest.subarray(0, room);
      yield parts.length === 0 ? last : Buffer.concat([...parts, last]);
      rest = rest.subarray(room);
      parts = [];
      room = PIECE_BYTES;
    }
    if (rest.length > 0) parts.push(rest);
    room -= rest.length;
  }
  if (parts.length > 0) yield Buffer.concat(parts);
}
