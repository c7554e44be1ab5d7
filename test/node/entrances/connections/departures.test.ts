/** Connections that end together are cleaned up over many turns. */
import { Socket } from 'node:net';
import test from 'ava';
import { Slices } from '../../../../lib/core/runtime/slices.js';
import { Departures } from '../../../../lib/node/entrances/connections/departures.js';

test('a turn handles the end of only a few sockets, in order, and data never waits', (t) => {
  const slices = new Slices(() => undefined);
  const departures = new Departures(() => slices);
  const heard: string[] = [];
  const emitted: string[] = [];
  for (let i = 0; i < 500; i++) {
    const socket = new Socket();
    departures.watch(socket);
    socket.once('data', (data) => t.is(String(data), 'last words')).emit('data', 'last words');
    t.is(socket.listenerCount('data'), 0);
    for (const event of ['end', 'close']) {
      socket.on(event, () => heard.push(`${event} ${i}`)).emit(event);
      emitted.push(`${event} ${i}`);
    }
  }
  t.is(heard.length, 0);
  while (slices.hasWork) {
    const before = heard.length;
    slices.run(0);
    t.true(heard.length - before <= 55);
  }
  t.deepEqual(heard, emitted);
});
