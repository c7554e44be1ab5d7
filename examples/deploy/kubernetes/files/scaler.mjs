// Gives the StatefulSet as many pods as the cluster asks for, between MIN and MAX. It grows in one step. It shrinks by one pod
// at a time, and only while all pods are ready, because each leaving node hands over its data.
import { readFile } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';

// CLUSTER and STATEFULSET are URLs
const { CLUSTER, STATEFULSET, API_KEY, TOKEN_FILE } = process.env;
const [min, max] = [Number(process.env.MIN), Number(process.env.MAX)];
const INTERVAL_MS = 5_000;
const REQUEST_TIMEOUT_MS = 10_000;

async function fetchJson(url, token, init = {}) {
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/merge-patch+json' };
  const response = await fetch(url, { ...init, headers, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) });
  // the API key was replaced, and only a restart of the container brings the new credential
  if (response.status === 401 && url === CLUSTER) {
    console.error(`${url} refuses the credential`);
    process.exit(1);
  }
  if (!response.ok) throw new Error(`${url} answered ${response.status}: ${(await response.text()).slice(0, 200)}`);
  return response.json();
}

async function adjust() {
  const { wanted } = await fetchJson(CLUSTER, API_KEY);
  // read the token each time, because Kubernetes renews it
  const token = await readFile(TOKEN_FILE, 'utf8');
  const { spec, status } = await fetchJson(STATEFULSET, token);
  const target = Math.min(max, Math.max(min, wanted.nodes));
  // with 0 the cluster is being stopped, although its nodes still answer
  if (target === spec.replicas || !spec.replicas) return;
  const isSettled = status.replicas === spec.replicas && status.readyReplicas === spec.replicas;
  if (target < spec.replicas && !isSettled) return;
  const replicas = target < spec.replicas ? spec.replicas - 1 : target;
  await fetchJson(`${STATEFULSET}/scale`, token, { method: 'PATCH', body: JSON.stringify({ spec: { replicas } }) });
  console.log(`${spec.replicas} → ${replicas} nodes, ${wanted.nodes} wanted: ${wanted.why}`);
}

process.on('SIGTERM', () => process.exit());
for (;;) {
  await adjust().catch((error) => console.error(error.message));
  await pause(INTERVAL_MS);
}
