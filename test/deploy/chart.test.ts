/** The Helm chart, rendered without a cluster as Argo CD does it, and with a stand-in for the API of Kubernetes. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { devNull } from 'node:os';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';
import { findProgram, testsThatNeed } from '../needs.js';
import { CLIENT_PATHS, PRIVATE_PATHS } from './proxies.js';

const HELM = findProgram('helm');
const testWithHelm = testsThatNeed(HELM, 'install helm');

async function render(...options: string[]): Promise<string> {
  const args = ['template', 'chat', 'examples/deploy/kubernetes', '--namespace', 'shop', ...options];
  // no other variables, so that helm cannot find a real cluster
  const env = { KUBECONFIG: devNull, KUBECACHEDIR: devNull };
  return (await promisify(execFile)(HELM!, args, { env })).stdout;
}

const KINDS = {
  v1: ['ConfigMap', 'Namespace', 'Secret', 'Service', 'ServiceAccount'],
  'apps/v1': ['StatefulSet', 'Deployment'],
  'policy/v1': ['PodDisruptionBudget'],
  'rbac.authorization.k8s.io/v1': ['Role', 'RoleBinding'],
};

/** Returns the options with which helm looks up these objects, which are given by their paths. */
async function clusterWith(t: ExecutionContext, objects: Record<string, object>): Promise<string[]> {
  const groups = Object.keys(KINDS)
    .slice(1)
    .map((groupVersion) => ({ name: groupVersion.split('/')[0], versions: [{ groupVersion, version: 'v1' }] }));
  const answers: Record<string, object> = {
    ...objects,
    '/version': { gitVersion: 'v1.34.0' },
    '/api': { versions: ['v1'] },
    '/apis': { groups },
  };
  for (const [groupVersion, kinds] of Object.entries(KINDS)) {
    const resources = kinds.map((kind) => ({ kind, name: `${kind.toLowerCase()}s`, namespaced: kind !== 'Namespace' }));
    answers[`/${groupVersion === 'v1' ? 'api' : 'apis'}/${groupVersion}`] = { groupVersion, resources };
  }
  const server = createServer((request, response) => {
    const answer = answers[request.url!.replace(/\?.*/, '')];
    response.writeHead(answer ? 200 : 404, { 'content-type': 'application/json' });
    response.end(JSON.stringify(answer ?? {}));
  }).listen(0, '127.0.0.1');
  t.teardown(() => server.close());
  await once(server, 'listening');
  return [
    '--dry-run=server',
    '--disable-openapi-validation',
    '--kube-apiserver',
    `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
  ];
}

testWithHelm('without a cluster, the chart asks for a secret instead of inventing a new one each time', async (t) => {
  await t.throwsAsync(render(), { message: /Set existingSecret to the name of a Secret/ });
  const rendered = await render('--set', 'existingSecret=mine');
  t.is(await render('--set', 'existingSecret=mine'), rendered);
  t.notRegex(rendered, /kind: Secret/);
  t.regex(rendered, /^ {2}replicas: 3$/m);
});

testWithHelm('without a cluster, the chart leaves the number of pods to the autoscaler', async (t) => {
  for (const by of ['chart', 'keda'])
    t.notRegex(
      await render('--set', `existingSecret=mine,autoscaling.enabled=true,autoscaling.by=${by}`),
      /^ *replicas:/m,
    );
});

testWithHelm(
  'the ingress passes on what clients need and nothing private, unbuffered and for long enough',
  async (t) => {
    const ingress = await render('--set', 'existingSecret=mine,ingress.enabled=true', '-s', 'templates/ingress.yaml');
    const rules = [...ingress.matchAll(/- path: (\S+)\s+pathType: (\w+)/g)];
    const passes = (path: string): boolean => rules.some(([, rule]) => `${path}/`.startsWith(`${rule}/`));
    t.deepEqual([...CLIENT_PATHS, ...PRIVATE_PATHS].filter(passes), CLIENT_PATHS);
    // ingress-nginx refuses a dot in a path of the other types
    for (const [, path, type] of rules) if (path!.includes('.')) t.is(type, 'ImplementationSpecific');
    t.regex(ingress, /proxy-buffering: "off"/);
    t.regex(ingress, /proxy-next-upstream: .*http_503/);
    // the longest poll takes 65 s
    t.true(Number(/proxy-read-timeout: "(\d+)"/.exec(ingress)![1]) > 65);
  },
);

testWithHelm('a first installation creates secrets, even in a namespace that does not exist yet', async (t) => {
  const cluster = await clusterWith(t, { '/api/v1/namespaces/default': { kind: 'Namespace', apiVersion: 'v1' } });
  const rendered = await render(...cluster, '--set', 'autoscaling.enabled=true,autoscaling.min=4');
  t.regex(rendered, /HALOD_CLUSTER_SECRET: \w{64}/);
  t.regex(rendered, /^ {2}replicas: 4$/m);
});

testWithHelm('an upgrade keeps the secrets and the number of pods', async (t) => {
  const cluster = await clusterWith(t, {
    '/api/v1/namespaces/shop/configmaps/kube-root-ca.crt': { kind: 'ConfigMap', apiVersion: 'v1' },
    '/api/v1/namespaces/shop/secrets/chat': { kind: 'Secret', apiVersion: 'v1', data: { HALOD_API_KEY: 'b2xk' } },
    '/apis/apps/v1/namespaces/shop/statefulsets/chat': {
      kind: 'StatefulSet',
      apiVersion: 'apps/v1',
      spec: { replicas: 7 },
    },
  });
  const rendered = await render(...cluster, '--is-upgrade', '--set', 'autoscaling.enabled=true');
  t.regex(rendered, /HALOD_API_KEY: b2xk/);
  t.regex(rendered, /^ {2}replicas: 7$/m);
});
