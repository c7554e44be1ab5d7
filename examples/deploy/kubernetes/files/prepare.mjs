// Runs before each node. It looks up the node's zone, and stores the credential for Prometheus and the autoscaler.
// If Kubernetes does not answer, it logs a warning and the node starts anyway, because the cluster needs its copies.
import { createHmac } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';

// ENDPOINTS and METRICS_SECRET are URLs. Each is set only if its step is needed.
const { ENDPOINTS, MACHINE, REPLICAS, CONFIG_FILE, METRICS_SECRET, API_KEY_FILE, TOKEN_FILE } = process.env;
const PATIENCE_MS = 30_000;
const REQUEST_TIMEOUT_MS = 5_000;
const RETRY_MS = 500;

async function askKubernetes(url, init = {}) {
  const token = await readFile(TOKEN_FILE, 'utf8');
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/merge-patch+json' };
  const response = await fetch(url, { ...init, headers, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) });
  if (!response.ok) throw new Error(`${url} answered ${response.status}`);
  return response.json();
}

/** Repeats the step until it succeeds. Resolves with undefined if it takes too long. */
async function retry(step, consequence) {
  for (const deadline = Date.now() + PATIENCE_MS; ; await pause(RETRY_MS)) {
    try {
      return await step();
    } catch (error) {
      if (Date.now() >= deadline) return void console.error(`warning: ${consequence}: ${error.message}`);
    }
  }
}

/**
 * Endpoints repeat the zone label of their machine. Reading the label itself would need rights outside the namespace. If all pods
 * are in one zone, it would not keep their copies apart, so there is no result.
 */
async function findZone() {
  const { items } = await askKubernetes(ENDPOINTS);
  const all = items.flatMap(({ endpoints }) => endpoints ?? []);
  const own = all.find(({ nodeName }) => nodeName === MACHINE);
  if (own === undefined) throw new Error(`no endpoint is on ${MACHINE}`);
  if (all.some(({ zone }) => zone !== own.zone)) return own.zone;
  // a pod has an endpoint for each kind of address
  const pods = new Set(all.map(({ targetRef }) => targetRef?.name)).size;
  if (own.zone && pods < Number(REPLICAS)) throw new Error(`only ${pods} of ${REPLICAS} pods have an endpoint`);
}

async function writeZone() {
  // the file survives a reboot of the machine, after which the API may still be down
  if (existsSync(CONFIG_FILE) && (await readFile(CONFIG_FILE, 'utf8')) !== '') return;
  const zone = (await retry(findZone, 'the zone is unknown, so the machine counts as one')) || MACHINE;
  await writeFile(CONFIG_FILE, JSON.stringify({ zone }));
  console.log(`zone: ${zone}`);
}

/** Stores what `halod key --allow metrics` prints for the first API key. */
async function storeMetricsKey() {
  const lines = (await readFile(API_KEY_FILE, 'utf8')).split('\n').map((line) => line.trim());
  const apiKey = lines.find((line) => line !== '' && !/^(?:#|(?:\/\/|;)\s)/.test(line));
  const rights = Buffer.from('metrics').toString('base64url');
  const key = `halod_${rights}.${createHmac('sha256', apiKey).update(`halod key ${rights}`).digest('base64url')}`;
  const body = JSON.stringify({ data: { key: Buffer.from(key).toString('base64') } });
  await askKubernetes(METRICS_SECRET, { method: 'PATCH', body });
}

process.on('SIGTERM', () => process.exit(1));
await Promise.all([
  ENDPOINTS && writeZone(),
  METRICS_SECRET && retry(storeMetricsKey, 'the credential for metrics was not stored'),
]);
