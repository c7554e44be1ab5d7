/** An app behaves the same with a node on its servers as without one. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { ROOT } from '../architecture/sources.js';
import { findProgram, testsThatNeed } from '../needs.js';
import { Authority } from '../node/process/tls/certificates.js';
import type { GuestReport } from './guest-app.js';

const APP = fileURLToPath(new URL('guest-app.js', import.meta.url));
const HAS_TRACER = existsSync(join(ROOT, 'test/surroundings/guest/node_modules'));

const guestTest = testsThatNeed(
  HAS_TRACER && findProgram('openssl'),
  'install openssl, and run npm ci --prefix test/surroundings/guest',
);

guestTest("a node changes none of an app's answers, events, spans and metrics", async (t) => {
  const { tlsCert, tlsKey } = await (await Authority.make(t)).issue('app');
  const run = async (mount: string, tracerStart: string): Promise<GuestReport> => {
    // if the app hangs, the end of its stderr names the request
    const args = [APP, mount, tracerStart, tlsCert, tlsKey];
    return JSON.parse((await promisify(execFile)(process.execPath, args, { timeout: 120_000 })).stdout) as GuestReport;
  };
  const { node: _, ...alone } = await run('none', 'before');
  t.regex(alone.app['http: an offer of h2c, with a body']!.answer, /^HTTP\/1.1 200 /);
  t.true(alone.spans.length > 0 && alone.metrics.length > 0);

  for (const mount of ['createNode', 'sharedNode'])
    for (const tracerStart of ['before', 'after']) {
      const { node: ofNode, ...observed } = await run(mount, tracerStart);
      t.deepEqual(observed, alone, `${mount}, with a tracer that starts ${tracerStart} it`);
      const statuses = ['101', '200', '100,200', '417'];
      t.deepEqual(Object.values(ofNode), [statuses, statuses, statuses, statuses].flat(), JSON.stringify(ofNode));
    }
});
