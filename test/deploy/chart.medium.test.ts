/** The Helm chart, rendered without a cluster as Argo CD does it, and with a stand-in for the API of Kubernetes. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { devNull } from 'node:os';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';
import { DEFAULTS, OPTIONS } from '../../lib/config/options.js';
import { findProgram, testsThatNeed } from '../needs.js';
import { CLIENT_PATHS, PRIVATE_PATHS } from './paths.js';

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
  t.regex(rendered, /helm.sh\/resource-policy: keep/);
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

const MiB = 1024 ** 2;
const WITH_SECRET = ['--set', 'existingSecret=mine'];

/** A cluster in which the chart is installed with volumes of 1Gi. */
async function installed(t: ExecutionContext, pods: number, args: string[] = []): Promise<string[]> {
  const cluster = await clusterWith(t, {
    '/api/v1/namespaces/shop/configmaps/kube-root-ca.crt': { kind: 'ConfigMap', apiVersion: 'v1' },
    '/apis/apps/v1/namespaces/shop/statefulsets/chat': {
      kind: 'StatefulSet',
      apiVersion: 'apps/v1',
      spec: {
        replicas: pods,
        template: { spec: { containers: [{ name: 'halod', args: ['start', ...args] }] } },
        volumeClaimTemplates: [{ spec: { resources: { requests: { storage: '1Gi' } } } }],
      },
      status: { replicas: pods },
    },
  });
  return [...cluster, '--is-upgrade'];
}

/** The size of the volumes, and the limit and request for memory. */
async function sizesWith(...values: string[]): Promise<string> {
  const set = values.flatMap((value) => ['--set', value]);
  const rendered = await render(...WITH_SECRET, ...set, '-s', 'templates/statefulset.yaml');
  const sizes = rendered.slice(rendered.indexOf(' containers:')).matchAll(/(?:memory|storage): (\w+)/g);
  const [limit, request, volume] = Array.from(sizes, ([, size]) => size);
  return `${volume} ${limit} ${request}`;
}

testWithHelm('stopping the chart keeps the volumes', async (t) => {
  const rendered = await render(...WITH_SECRET, '--set', 'replicas=0');
  t.regex(rendered, /^ {2}replicas: 0$/m);
  t.regex(rendered, /\{whenScaled: Retain, whenDeleted: Retain\}/);
});

testWithHelm('volumes and memory follow from the options, unless the values ask for other sizes', async (t) => {
  const { historyMemory, clientMemory, targetClients } = DEFAULTS;
  const memory = Math.ceil(350 + (4.5 * historyMemory + clientMemory + 8_000 * targetClients) / MiB);
  // earlier releases made volumes of 1Gi, and Kubernetes refuses an upgrade that changes the size
  t.is(await sizesWith(), `1Gi 2Gi ${memory}Mi`);
  for (const size of ['1GiB', '1g', '1024 Mi', '1073741824', '1.073 GB'])
    t.is(await sizesWith(`options.history-memory=${size}`), '3Gi 6Gi 5291Mi', size);
  t.is(await sizesWith('extraArgs={--history-memory,1GiB}'), '3Gi 6Gi 5291Mi');
  t.is(await sizesWith('options.workers=2'), '2Gi 4Gi 3670Mi');
  t.is(await sizesWith('persistence.size=10G', 'resources.limits.memory=1Gi'), '10G 1Gi 1Gi');
  t.is(await sizesWith('resources.requests.memory=3Gi'), '1Gi 3Gi 3Gi');
});

testWithHelm('an upgrade keeps the size of the volumes, and refuses a history that would outgrow them', async (t) => {
  const larger = ['--set', 'options.history-memory=1GiB'];
  await t.throwsAsync(render(...(await installed(t, 3)), ...larger), { message: /needs volumes of 2880Mi/ });
  t.regex(await render(...(await installed(t, 3, ['--history-memory=1GiB'])), ...larger), /storage: 1Gi/);
});

testWithHelm('copies, acks and maintenance can change only while all nodes are stopped', async (t) => {
  const [running, stopped] = await Promise.all([installed(t, 3), installed(t, 0)]);
  for (const change of ['options.copies=2', 'options.acks=3', 'maintenance=true']) {
    await t.throwsAsync(render(...running, '--set', change), { message: /needs all nodes to be stopped/ });
    t.regex(await render(...stopped, '--set', `${change},autoscaling.enabled=true,replicas=5`), /^ {2}replicas: 5$/m);
  }
  await t.notThrowsAsync(
    render(...running, '--set', `options.copies=${DEFAULTS.copies},options.acks=${DEFAULTS.acks}`),
  );
});

testWithHelm('an upgrade may change the retention, but not reset it by leaving it out', async (t) => {
  const cluster = await installed(t, 3, ['--history=5000', '--channels', '{"a":{"history":9}}']);
  await t.throwsAsync(render(...cluster, '--set', 'image.tag=2'), { message: /would reset options.history,/ });
  await t.throwsAsync(render(...cluster, '--set', 'options.history=9'), { message: /would reset options.channels,/ });
  t.regex(await render(...cluster, '--set-json', 'options={"history":1000,"channels":{}}'), /--channels=\{\}/);
});

testWithHelm('the chart opens only the channels that its values name', async (t) => {
  const cluster = await installed(t, 3, ['--no-anonymous', '--token-require-channels']);
  t.notRegex(await render(...cluster), /--anonymous|--users-may|--insecure/);
  const options = JSON.stringify({ anonymous: ['news:*'], 'users-may': ['read:room:*'] });
  const opened = await render(...cluster, '--set-json', `options=${options}`);
  t.regex(opened, /--anonymous=news:\*.*--users-may=read:room:\*/s);
});

testWithHelm('a running cluster keeps its name and its number of slots', async (t) => {
  const cluster = await installed(t, 3);
  for (const change of ['options.cluster=chat', 'options.slots=256'])
    await t.throwsAsync(render(...cluster, '--set', change), { message: /must remain/ });
  await t.notThrowsAsync(
    render(...cluster, '--set', `options.cluster=${DEFAULTS.cluster},options.slots=${DEFAULTS.slots}`),
  );
});

testWithHelm('channel rules reach the nodes as JSON, with large numbers written out', async (t) => {
  const patterns = ['*:typing', 'a.(b)', 'a.*', 'ab', 'room:support:7', 'room:support:*', 'room:*', '*'];
  const rules = JSON.stringify(Object.fromEntries(patterns.map((pattern) => [pattern, { history: 1_000_000 }])));
  const rendered = await render(...WITH_SECRET, '--set-json', `options.channels=${rules}`);
  t.deepEqual(JSON.parse(/--channels=(.*\})/.exec(rendered)![1]!), JSON.parse(rules));
  t.regex(rendered, /"history":1000000/);
});

testWithHelm('nodes read their secrets from files, except for one that they may not have', async (t) => {
  const filesWith = async (...set: string[]) => (await render(...WITH_SECRET, ...set)).match(/[\w-]+(?=-file=)/g);
  t.deepEqual(await filesWith(), ['--cluster-secret', '--api-key', '--token-secret']);
  t.deepEqual(await filesWith('--set', 'options.token-jwks=keys.json'), ['--cluster-secret', '--api-key']);
});

testWithHelm('Prometheus and the autoscalers get the credential for metrics, and not the API key', async (t) => {
  for (const [template, value] of [
    ['podmonitor', 'podMonitor.enabled=true'],
    ['autoscaling', 'autoscaling.enabled=true'],
    ['autoscaling', 'autoscaling.enabled=true,autoscaling.by=keda'],
  ] as const) {
    const rendered = await render(...WITH_SECRET, '--set', value, '-s', `templates/${template}.yaml`);
    t.regex(rendered, /name: chat-metrics, key: key/);
    t.notRegex(rendered, /\bmine\b/);
  }
});

testWithHelm(
  'pods spread over zones and look theirs up, unless the nodes have a config file of their own',
  async (t) => {
    const rendered = await render(...WITH_SECRET);
    t.regex(rendered, /topologyKey: topology.kubernetes.io\/zone\s+whenUnsatisfiable: ScheduleAnyway/);
    t.regex(rendered, /HALOD_CONFIG, value: \/config\/zone.json/);
    // the variable would win over the file
    t.notRegex(rendered, /HALOD_ZONE|ClusterRole/);
    const perMachine = await render(...WITH_SECRET, '--set', 'options.config=/etc/halod.json');
    t.regex(perMachine, /HALOD_ZONE.*spec.nodeName/);
    t.notRegex(perMachine, /initContainers|kind: Role/);
  },
);

const renderWith = (values: string) => render('--set', `existingSecret=secrets,${values}`);

testWithHelm('every switch becomes a flag that halod knows, or none if it has its default', async (t) => {
  const switches = OPTIONS.filter((spec) => typeof spec.default === 'boolean');
  for (const value of [true, false]) {
    const chart = await renderWith(switches.map(({ name }) => `options.${name}=${value}`).join());
    t.notRegex(chart, /--[\w-]+=(true|false)/);
    for (const spec of switches) {
      const flag = new RegExp(`- "?--${value ? '' : 'no-'}${spec.name}"?\n`);
      t.is(flag.test(chart), value !== spec.default, `${spec.name}=${value}`);
    }
  }
});

testWithHelm('the scaler can pull the image, and run, wherever the nodes can', async (t) => {
  const chart = await renderWith(
    'autoscaling.enabled=true,imagePullSecrets[0].name=r,nodeSelector.pool=a,tolerations[0].key=k',
  );
  for (const field of ['imagePullSecrets', 'nodeSelector', 'tolerations'])
    t.is(chart.split(`\n      ${field}:`).length - 1, 2, field);
});

testWithHelm('the PodMonitor scrapes the port that has the metrics', async (t) => {
  const values = 'podMonitor.enabled=true,options.admin-port=7401';
  await t.throwsAsync(renderWith(values), { message: /set options.admin-host/ });
  const chart = await renderWith(`${values},options.admin-host=0.0.0.0`);
  t.true(chart.includes('- port: admin\n') && chart.includes('{name: admin, containerPort: 7401}'));
});
