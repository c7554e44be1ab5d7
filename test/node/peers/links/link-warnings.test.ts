/** When a node warns of its seeds or its own URL, and what it advises while it is still joining. */

import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import test from 'ava';
import { TIMEOUTS } from '../../../../lib/base/timeouts.js';
import { LinkWarnings } from '../../../../lib/node/peers/links/link-warnings.js';

/** The node `a` was in a cluster with `b` and `c`. The nodes in `found` are joining too. */
function warningOf(found: string[], { hasLeft = false, bootstrap = false } = {}): string {
  const recordOf = (id: string, state: string) => ({ id, url: `http://${id}`, state });
  const members = ['a', ...found].map((id) => ({ id, state: 'joining', record: recordOf(id, 'joining') }));
  const texts: string[] = [];
  const warnings = new LinkWarnings({ url: 'http://a' } as never, bootstrap, false, {
    core: () => ({ state: 'joining', membership: { members: () => members } }) as never,
    now: () => 0,
    notice: () => undefined,
    warn: (text) => texts.push(text),
    onRefused: () => undefined,
  });
  warnings.reportIfWaiting('warning', { hasLeft, members: ['b', 'c'].map((id) => recordOf(id, 'alive')) } as never);
  return texts.join();
}

test('bootstrap is advised to a node that is alone, or that was drained and misses a member', (t) => {
  t.regex(warningOf([]), /\(http:\/\/b, http:\/\/c\).*bootstrap/);
  t.regex(warningOf(['b'], { hasLeft: true }), /\(http:\/\/c\).*bootstrap/);
});

test('bootstrap is not advised to nodes that will start without it, or that have it', (t) => {
  for (const text of [warningOf(['b', 'c']), warningOf(['b']), warningOf(['b', 'c'], { hasLeft: true })])
    t.regex(text, /are starting too, and will form the cluster with it$/);
  t.regex(warningOf([], { bootstrap: true }), /will start without them$/);
});

const SEED = 'http://b';

/** The warnings when the seed fails at once, just before `lastingMs`, and at that time. `member` is the node at the seed. */
function seedWarnings(why: 'refused' | 'timeout', member?: { state: string; isReplaced?: boolean }): string[][] {
  let now = 0;
  let texts: string[] = [];
  const members = member === undefined ? [] : [{ id: 'b', state: member.state, stateSince: 0, record: { url: SEED } }];
  const membership = { members: () => members };
  const channels = { health: { isReplaced: () => member?.isReplaced === true } };
  const warnings = new LinkWarnings({ url: 'http://a' } as never, false, false, {
    core: () => ({ membership, channels }) as never,
    now: () => now,
    notice: () => undefined,
    warn: (text) => texts.push(text),
    onRefused: () => undefined,
  });
  if (member !== undefined) warnings.onUp({ url: SEED } as never, SEED);
  return [0, TIMEOUTS.lastingMs - 1, TIMEOUTS.lastingMs].map((time) => {
    [now, texts] = [time, []];
    warnings.onDialFailed(SEED, why, { code: '', text: 'the reason' } as never);
    return texts;
  });
}

test('a seed that cannot be reached is a warning, with the reason, only once that has lasted', (t) => {
  const late = [[], [], [`${SEED}: the reason`]];
  t.deepEqual(seedWarnings('refused'), late, 'at the start');
  t.deepEqual(seedWarnings('refused', { state: 'failed' }), late);
  t.deepEqual(seedWarnings('timeout', { state: 'alive' }), late);
});

test('a seed whose node has left, or has failed and been replaced, is no warning', (t) => {
  t.deepEqual(seedWarnings('refused', { state: 'left' }).flat(), []);
  t.deepEqual(seedWarnings('timeout', { state: 'left' }).flat(), []);
  t.deepEqual(seedWarnings('refused', { state: 'failed', isReplaced: true }).flat(), []);
});

/** The warnings of a node at `url`, on a machine with the address 10.0.0.7, when it links with a node at `peerUrl`. */
function urlWarnings(url: string, peerUrl: string): string[] {
  const texts: string[] = [];
  const warnings = new LinkWarnings({ url } as never, false, false, {
    now: () => 0,
    warn: (text: string) => texts.push(text),
  } as never);
  const { networkInterfaces } = os;
  os.networkInterfaces = () => ({ eth: [{ address: '10.0.0.7' } as os.NetworkInterfaceInfo] });
  syncBuiltinESMExports();
  try {
    warnings.onUp({ url: peerUrl } as never, undefined);
  } finally {
    os.networkInterfaces = networkInterfaces;
    syncBuiltinESMExports();
  }
  return texts;
}

test('a node with a loopback URL warns when it links with a node on another machine', (t) => {
  for (const peerUrl of ['http://10.0.0.5:7400', 'https://[fd00::5]:7400/halod'])
    t.regex(urlWarnings('http://127.0.0.1:7400', peerUrl).join(), /gives http:\/\/127\.0\.0\.1:7400 .*--advertise/);
  t.deepEqual(urlWarnings('http://10.0.0.7:7400', 'http://10.0.0.5:7400'), []);
});

test('a loopback URL causes no warning if the other node may be on the same machine', (t) => {
  for (const host of ['127.0.0.1', '127.0.0.2', '[::1]', 'localhost', '10.0.0.7', '0.0.0.0', 'laptop', 'not a host'])
    t.deepEqual(urlWarnings('http://127.0.0.1:7400', `http://${host}:7401`), [], host);
});
