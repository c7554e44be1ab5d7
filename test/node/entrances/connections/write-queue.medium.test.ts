/** How a connection writes the frames of one turn of the event loop. */
import type { Socket } from 'node:net';
import test from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { Audience } from '../../../../lib/core/delivery/audience.js';
import { Slices } from '../../../../lib/core/runtime/slices.js';
import type { ClientFrame } from '../../../../lib/node/entrances/connections/frames.js';
import { SocketWriter } from '../../../../lib/node/entrances/connections/socket-writer.js';
import { WriteQueue } from '../../../../lib/node/entrances/connections/write-queue.js';
import { Stats } from '../../../../lib/node/process/stats.js';

class TestWriter extends SocketWriter {
  readonly written: string[] = [];
  closeCount = 0;
  readonly #socket = {
    writableLength: 0,
    write: (bytes: ClientFrame) => this.written.push(bytes.toString()),
    cork: () => undefined,
    uncork: () => undefined,
  };

  protected get socket(): Socket {
    return this.#socket as unknown as Socket;
  }

  protected closeSlow(): void {
    this.closeCount++;
  }

  /** Makes the client leave this many written bytes unread. */
  set unread(bytes: number) {
    this.#socket.writableLength = bytes;
  }

  send(frame: ClientFrame): void {
    this.push(frame);
  }
}

/** `turn` ends a turn as the core does. */
function createQueue(requestFlush: () => void = () => undefined): { writes: WriteQueue; slices: Slices; turn(): void } {
  const slices = new Slices(() => undefined);
  const writes = new WriteQueue(new Stats(), requestFlush, () => slices);
  const turn = (): void => {
    writes.flush();
    slices.run(0);
  };
  return { writes, slices, turn };
}

test('all frames of one turn for a socket are sent in one write, in order', (t) => {
  const writes = createQueue().writes;
  const writer = new TestWriter(writes);
  const turns: ClientFrame[][] = [['a'], ['b', 'c', 'd'], [Buffer.from('é'), 'e', Buffer.from('f')]];
  for (const frames of turns) {
    for (const frame of frames) writer.send(frame);
    writes.flush();
  }
  t.deepEqual(writer.written, ['a', 'bcd', 'éef']);
});

test('a turn requests only one flush, and none if one will follow anyway', (t) => {
  let requests = 0;
  const writes = createQueue(() => requests++).writes;
  const [one, other] = [new TestWriter(writes), new TestWriter(writes)];
  one.send('a');
  one.send('b');
  other.send('c');
  t.is(requests, 1);
  writes.expectFlush();
  writes.flush();
  writes.expectFlush();
  one.send('d');
  t.is(requests, 1);
  writes.flush();
  t.deepEqual([one.written, other.written], [['ab', 'd'], ['c']]);
  other.send('e');
  t.is(requests, 2);
});

test('if one turn produces more than the queue may hold, the part that fits is written and the connection closes', (t) => {
  const { writes } = createQueue();
  const writer = new TestWriter(writes);
  const frame = 'x'.repeat(64 * 1024);
  for (let bytes = 0; bytes <= LIMITS.clientQueueBytesMax; bytes += frame.length) writer.send(frame);
  writes.flush();
  t.is(writer.closeCount, 1);
  t.is(writes.stats.closedSlow, 1);
  const written = writer.written.join('').length;
  t.true(written <= LIMITS.clientQueueBytesMax);
  t.true(written + frame.length > LIMITS.clientQueueBytesMax);
});

test('a client is behind while too much written data is unread, or if one turn has produced even more for it', (t) => {
  const writer = new TestWriter(createQueue().writes);
  writer.send('x'.repeat(LIMITS.ephemeralQueueBytesMax + 1));
  t.false(writer.isBehind);
  writer.unread = LIMITS.ephemeralQueueBytesMax + 1;
  t.true(writer.isBehind);
  writer.unread = 0;
  writer.send('x'.repeat(LIMITS.clientQueueBytesMax / 2));
  t.true(writer.isBehind);
});

for (const size of [1_000, 10_000]) {
  test(`a message to ${size} readers takes many short turns, and other channels do not wait for it`, (t) => {
    const { writes, slices, turn } = createQueue();
    const room = Array.from({ length: size }, () => new TestWriter(writes));
    const audience = new Audience<TestWriter>({ slices, waitingBytes: 0 });
    for (const reader of room) audience.add(reader, true);
    const other = new TestWriter(writes);
    const served = () => room.filter(({ written }) => written.length > 0).length;
    audience.send((reader) => reader.send('goal'));
    turn();
    t.true(served() < 200);
    for (let turns = 0; turns < size / 50; turns++) {
      const before = served();
      other.send('hello');
      turn();
      t.is(other.written.length, turns + 1);
      t.true(served() - before <= 100);
    }
    t.is(served(), size);
  });
}

test('messages to many small rooms at once are written over several turns', (t) => {
  const { writes, turn } = createQueue();
  const readers = Array.from({ length: 2_000 }, () => new TestWriter(writes));
  const served = () => readers.filter(({ written }) => written.length > 0).length;
  for (const [i, reader] of readers.entries()) reader.send(`${i}`);
  turn();
  t.true(served() <= 600);
  for (let turns = 0; turns < 20; turns++) turn();
  t.is(served(), readers.length);
});

test('if messages come faster than slices write them, little collects for each reader, and the order is kept', (t) => {
  const { writes, turn } = createQueue();
  const room = Array.from({ length: 2_000 }, () => new TestWriter(writes));
  const messages = Array.from({ length: 600 }, (_, i) => `${i},`);
  for (const [i, message] of messages.entries()) {
    for (const reader of room) reader.send(message);
    if (i % 30 === 29) turn();
  }
  for (let turns = 0; turns < 40; turns++) turn();
  t.true(room.every(({ written }) => written.join('') === messages.join('')));
  t.true(room.every(({ written }) => written.every((frames) => frames.split(',').length <= 130)));
});
