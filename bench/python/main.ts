/** The CPU time of a publish from Python over HTTPS. It measures the wheel, in the environment of the Python tests. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createNode } from '../../lib/index.js';
import { API_KEY, writeCertificate } from '../harness/credentials.js';

execFileSync('test/python/install', { stdio: 'inherit' });
const folder = await mkdtemp(join(tmpdir(), 'halod-bench-'));
const { cert, key } = writeCertificate(folder);
const node = await createNode({ port: 0, apiKey: API_KEY, tlsCert: cert, tlsKey: key });
const python = spawn('node_modules/.python/bin/python', ['bench/python/publish.py', node.url, API_KEY], {
  env: { ...process.env, SSL_CERT_FILE: cert, no_proxy: '*' },
  stdio: 'inherit',
});
[process.exitCode] = await once(python, 'close');
await node.close({ drain: false });
await rm(folder, { recursive: true });
