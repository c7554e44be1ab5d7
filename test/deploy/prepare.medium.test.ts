/** The init container of the Helm chart, with a fake Kubernetes API. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { resolveOptions } from '../../lib/config/resolve.js';
import { deriveKey } from '../../lib/node/access/auth/limited-key.js';

interface Endpoint {
  readonly nodeName: string;
  readonly zone?: string;
  readonly targetRef?: { readonly name: string };
}

/** Runs the script on the machine `m1`. Each request for the endpoints gets the next of `answers`. */
async function prepare(t: ExecutionContext, answers: (Endpoint[] | null)[]): Promise<{ zone: string; key: string }> {
  let key = '';
  const server = createServer(async (request, response) => {
    t.is(request.headers.authorization, 'Bearer the-token');
    if (request.method === 'GET') return void response.end(JSON.stringify({ items: [{ endpoints: answers.shift() }] }));
    key = atob(((await json(request)) as { data: { key: string } }).data.key);
    response.end('{}');
  });
  t.teardown(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const folder = await mkdtemp(join(tmpdir(), 'halod-prepare-'));
  t.teardown(() => rm(folder, { recursive: true }));
  const env = {
    ENDPOINTS: url,
    METRICS_SECRET: url,
    MACHINE: 'm1',
    REPLICAS: '2',
    CONFIG_FILE: join(folder, 'zone.json'),
    API_KEY_FILE: join(folder, 'keys'),
    TOKEN_FILE: join(folder, 'token'),
  };
  await writeFile(env.TOKEN_FILE, 'the-token');
  await writeFile(env.API_KEY_FILE, '# since May\r\nthe-new-key\r\nthe-old-key\r\n');
  await promisify(execFile)(process.execPath, ['examples/deploy/kubernetes/files/prepare.mjs'], { env });
  const { options } = await resolveOptions({
    launcher: 'dev',
    flags: new Map(),
    environment: { HALOD_CONFIG: env.CONFIG_FILE },
  });
  return { zone: options.zone, key };
}

test('a node gets the zone of its machine, once Kubernetes lists an endpoint there', async (t) => {
  const other = { nodeName: 'm2', zone: 'west' };
  t.is((await prepare(t, [null, [other], [other, { nodeName: 'm1', zone: 'east' }]])).zone, 'east');
});

test('the machine is the zone if all pods are in one zone, but not while the others are still to come', async (t) => {
  const pod = (nodeName: string, zone: string): Endpoint => ({ nodeName, zone, targetRef: { name: nodeName } });
  const own = pod('m1', 'east');
  t.is((await prepare(t, [[own, pod('m2', 'east')]])).zone, 'm1');
  t.is(
    (
      await prepare(t, [
        [own, own],
        [own, pod('m2', 'west')],
      ])
    ).zone,
    'east',
  );
});

test('a machine without a zone counts as a zone of its own', async (t) => {
  t.is((await prepare(t, [[{ nodeName: 'm1' }]])).zone, 'm1');
});

test('the stored credential is what `halod key --allow metrics` makes from the first API key', async (t) => {
  t.is((await prepare(t, [[{ nodeName: 'm1' }]])).key, deriveKey('the-new-key', ['metrics']));
});
