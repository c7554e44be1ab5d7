import test from 'ava';
import { LocalReaders } from '../../../../lib/core/features/presence/local-readers.js';
import { ReaderStates } from '../../../../lib/core/features/presence/reader-states.js';
import type { ClientReader } from '../../../../lib/core/features/presence/types.js';

test('a request that has crossed a change gets no complete report, unless it comes again', (t) => {
  let lastVersion = 0;
  const local = new LocalReaders('room', [], new ReaderStates(() => 0, 'node'), () => ++lastVersion);
  const sent: string[] = [];
  const send = (_: unknown, { type }: { type: string }) => void sent.push(type);
  local.syncOwner(0, send);
  const known = lastVersion;
  local.add({ channel: 'room', session: { user: 'a', info: '' } } as unknown as ClientReader);
  local.report(0, send);
  local.syncOwner(known, send);
  t.deepEqual(sent.splice(0), ['readers', 'readers-changed']);
  local.syncOwner(known, send);
  local.syncOwner(lastVersion, send);
  local.syncOwner(0, send);
  t.deepEqual(sent, ['readers', 'readers']);
});
