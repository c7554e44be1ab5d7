/** How the messages of one turn for a peer are divided into frames. */
import test from 'ava';
import { PeerOutbox } from '../../../lib/core/cluster/peer-outbox.js';
import type { NodeId } from '../../../lib/wire/ids.js';
import { encodeFrame, FRAME_BYTES_TARGET } from '../../../lib/wire/peer/peer-frame.js';
import { encodePresence } from '../../../lib/wire/peer/presence.js';

test('large messages of any kind go into several frames, in order, and small ones into one', (t) => {
  const outbox = new PeerOutbox('peer' as NodeId);
  const users = [{ user: 'ann', info: `"${'x'.repeat(4_000)}"`, state: '', stateAt: 0, tabs: [] }];
  const reports = Array.from({ length: 1_000 }, (_, version) =>
    encodePresence({ type: 'readers', channel: 'room', version, users, anonymous: 0 }),
  );
  for (const report of reports) outbox.add(report);
  const frames = [...outbox.take()];
  t.deepEqual(frames.flat(), reports);
  t.true(frames.every((messages) => encodeFrame('', '', messages).length < 1.1 * FRAME_BYTES_TARGET));
  for (const report of reports.slice(0, 3)) outbox.add(report);
  t.deepEqual([...outbox.take()], [reports.slice(0, 3)]);
  t.deepEqual([...outbox.take()], []);
});
