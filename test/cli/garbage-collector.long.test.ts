/** `halod start` keeps TLS connections from causing one major GC after another. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';

const PROGRAM = `
  import { constants, PerformanceObserver } from 'node:perf_hooks';
  import { setImmediate } from 'node:timers/promises';
  import { createSecureContext, TLSSocket } from 'node:tls';
  import { tuneGarbageCollector } from '${new URL('../../lib/cli/start/garbage-collector.js', import.meta.url)}';
  tuneGarbageCollector();
  let majors = 0;
  new PerformanceObserver((list) => {
    majors += list.getEntries().filter(({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR).length;
  }).observe({ entryTypes: ['gc'] });

  const secureContext = createSecureContext();
  globalThis.sockets = [];
  while (sockets.length < 40_000) {
    sockets.push(new TLSSocket(undefined, { isServer: true, secureContext }));
    await setImmediate();
  }
  const majorsForSockets = majors;

  // each buffer lives long enough to reach the old generation
  const recent = [];
  let buffersMib = 0;
  for (let i = 0; i < 16_384; i++) {
    recent[i % 512] = Buffer.allocUnsafe(2 ** 16);
    if (i % 128 === 0) buffersMib = Math.max(buffersMib, process.memoryUsage().arrayBuffers / 2 ** 20);
    await setImmediate();
  }
  console.log(JSON.stringify({ majorsForSockets, buffersMib }));
`;

test('40,000 TLS sockets cause few major collections, and dead buffers do not pile up afterwards', async (t) => {
  // the memory reducer starts major collections by the clock
  const options = ['--no-memory-reducer', '--input-type=module', '--eval', PROGRAM];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, options);
  const { majorsForSockets, buffersMib } = JSON.parse(stdout);
  t.is(stderr, '');
  t.true(majorsForSockets < 12, stdout);
  t.true(buffersMib < 512, stdout);
});
