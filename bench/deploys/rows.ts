/** The ways to deploy, and the rows of the table. A way waits for nothing but the readiness of new instances. */
import type { LoopbackPlatform } from './platform.js';

export const FIRST_DEPLOYMENT = 'v1';

async function blueGreen(platform: LoopbackPlatform, deployment = 'v2'): Promise<void> {
  const old = platform.serving;
  await platform.start(deployment, old.length);
  platform.stop(old);
}

async function rolling(platform: LoopbackPlatform, deployment = 'v2'): Promise<void> {
  for (const old of platform.serving) {
    await platform.start(deployment, 1);
    platform.stop([old]);
  }
}

const WAYS = {
  rolling,
  'blue-green': blueGreen,
  'early-rollback': async (platform) => platform.stop(await platform.start('v2', platform.serving.length)),
  'late-rollback': (platform) => blueGreen(platform).then(() => blueGreen(platform, FIRST_DEPLOYMENT)),
  'ten-deploys': async (platform) => {
    for (let i = 0; i < 10; i++) await (i % 2 === 0 ? blueGreen : rolling)(platform, `v${i + 2}`);
  },
} satisfies Record<string, (platform: LoopbackPlatform) => Promise<void>>;

export interface DeployRow {
  /** For example, `rolling/2/data/10s`. */
  readonly name: string;
  readonly deploy: (platform: LoopbackPlatform) => Promise<void>;
  readonly instances: number;
  readonly hasData: boolean;
  readonly noticeSeconds: number;
}

function rowsOf(way: keyof typeof WAYS, instances: number, storage: 'memory' | 'data'): DeployRow[] {
  return [0, 10].map((noticeSeconds) => ({
    name: `${way}/${instances}/${storage}/${noticeSeconds}s`,
    deploy: WAYS[way],
    instances,
    hasData: storage === 'data',
    noticeSeconds,
  }));
}

/** The slowest rows come first, so that none of them runs alone at the end. */
export const ROWS: readonly DeployRow[] = [
  ...rowsOf('ten-deploys', 2, 'data'),
  ...rowsOf('ten-deploys', 1, 'memory'),
  ...(['rolling', 'blue-green'] as const).flatMap((way) =>
    [1, 2, 3].flatMap((instances) => [...rowsOf(way, instances, 'memory'), ...rowsOf(way, instances, 'data')]),
  ),
  ...rowsOf('early-rollback', 3, 'memory'),
  ...rowsOf('late-rollback', 3, 'memory'),
];
