/** The autoscaler of the Helm chart, with a fake cluster and a fake Kubernetes API. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { until } from '../node/running.js';
import { PATIENCE_MS } from '../process/started.js';

test('the scaler adds all missing pods at once, and removes one at a time, only while all are ready, and lets the cluster stop', async (t) => {
  const state = { wanted: 5, replicas: 3, ready: 3, isKeyValid: true };
  /** Each number of replicas that the scaler has requested. */
  const scaledTo: number[] = [];
  const server = createServer((request, response) => {
    let body = '';
    request.on('data', (chunk) => {
      body += String(chunk);
    });
    request.on('end', () => {
      t.is(request.headers.authorization, request.url === '/v1/cluster' ? 'Bearer the-key' : 'Bearer the-token');
      if (request.method === 'PATCH') {
        t.is(request.url, '/apis/halod/scale');
        scaledTo.push(JSON.parse(body).spec.replicas);
        state.replicas = scaledTo.at(-1)!;
      }
      if (!state.isKeyValid) response.statusCode = 401;
      const { wanted, replicas, ready } = state;
      const cluster = { wanted: { nodes: wanted, why: 'a test' } };
      const statefulSet = { spec: { replicas }, status: { replicas, readyReplicas: ready } };
      response.end(JSON.stringify(request.url === '/v1/cluster' ? cluster : statefulSet));
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const directory = await mkdtemp(join(tmpdir(), 'halod-scaler-'));
  await writeFile(join(directory, 'token'), 'the-token');
  const scaler = spawn(process.execPath, ['examples/deploy/kubernetes/files/scaler.mjs'], {
    stdio: 'ignore',
    env: {
      CLUSTER: `${url}/v1/cluster`,
      STATEFULSET: `${url}/apis/halod`,
      TOKEN_FILE: join(directory, 'token'),
      API_KEY: 'the-key',
      MIN: '3',
      MAX: '10',
    },
  });
  t.teardown(async () => {
    scaler.kill();
    server.close();
    await rm(directory, { recursive: true });
  });
  await until(() => scaledTo.length === 1, 'the cluster to grow', PATIENCE_MS);
  t.deepEqual(scaledTo, [5]);

  state.wanted = 1;
  let reads = 0;
  server.on('request', ({ url: path }) => {
    if (path === '/apis/halod') reads++;
  });
  await until(() => reads === 1, 'the scaler to check');
  t.deepEqual(scaledTo, [5], 'two pods are not ready yet');
  state.ready = 5;
  await until(() => scaledTo.length === 2, 'the cluster to shrink');
  t.deepEqual(scaledTo, [5, 4]);

  state.replicas = 0;
  reads = 0;
  await until(() => reads === 1, 'the scaler to check');
  state.isKeyValid = false;
  await until(() => scaler.exitCode === 1, 'the scaler to exit, so that it gets the new credential');
  t.deepEqual(scaledTo, [5, 4]);
});
