/** One of three standalone nodes is killed, and its users return to the other two with their tokens. */
import { slotOf } from '../../lib/wire/slot.js';
import { TOKEN_SECRET, writeCertificate } from '../harness/credentials.js';
import { startStandalone, viewAt } from '../peers/halod-cluster.js';
import type { StartedCluster } from '../peers/system.js';
import { startCentrifugo } from './centrifugo.js';
import type { Scene, SceneSetup, StormUser } from './scene.js';

const NODES = 3;
const VICTIM = 2;
const OTHERS = 100;

interface Cluster extends StartedCluster {
  /** The index of the node that serves this user. */
  homeOf(user: string): number;
}

async function halodCluster({ directory, isSecure, release }: SceneSetup): Promise<Cluster> {
  const setup = { isSecure, hasSecrets: true, ...(release && { release: () => release }) };
  const cluster = await startStandalone(NODES, directory, setup);
  const { nodes = [], owners = [] } = await viewAt(cluster.endpoints[0]!);
  const indexes = nodes.map(({ url }) => cluster.endpoints.findIndex(({ port }) => url.endsWith(`:${port}`)));
  return { ...cluster, homeOf: (user) => indexes[owners[slotOf(`@${user}`, owners.length)]!]! };
}

async function centrifugoCluster({ directory, isSecure }: SceneSetup): Promise<Cluster> {
  const files = isSecure ? writeCertificate(directory) : undefined;
  const tls = files && { enabled: true, cert_pem: files.cert, key_pem: files.key };
  const settings = { tls, client: { token: { hmac_secret_key: TOKEN_SECRET } } };
  const cluster = await startCentrifugo(directory, Array(NODES).fill(settings));
  return { ...cluster, homeOf: (user) => slotOf(user, 1_024) % NODES };
}

export async function nodeDeath(setup: SceneSetup): Promise<Scene> {
  const start = setup.system === 'halod' ? halodCluster : centrifugoCluster;
  const { endpoints, nodes, brokers = [], homeOf } = await start(setup);
  const urls = endpoints.map(({ host, port }) => `${setup.isSecure ? 'https' : 'http'}://${host}:${port}`);
  // A third of all names belong to the victim, so these are enough.
  const candidates = Array.from({ length: 4 * (setup.users + OTHERS) }, (_, index): StormUser => {
    const name = `u${index}`;
    return { name, url: urls[homeOf(name)]! };
  });
  const nodeUrls = urls.toSpliced(VICTIM, 1);
  const servers = [...nodes.toSpliced(VICTIM, 1), ...brokers];
  return {
    returning: candidates.filter(({ url }) => url === urls[VICTIM]).slice(0, setup.users),
    others: candidates.filter(({ url }) => url !== urls[VICTIM]).slice(0, OTHERS),
    publicUrls: nodeUrls,
    login: 'token',
    prepare: async () => ({ victims: [nodes[VICTIM]!], nodeUrls, servers, surroundings: [] }),
  };
}
