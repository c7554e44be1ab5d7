/** Runs one row of the table: starts the app, puts it under load, deploys, and checks. */
import { freePort } from '../harness/servers.js';
import { until } from '../torture/harness/cluster.js';
import {
  checkBackup,
  checkHealth,
  checkJobs,
  checkKeys,
  checkMessages,
  checkStreams,
  checkUndisturbed,
  gapsOf,
} from './checks.js';
import { DeployLoad } from './load.js';
import { LoopbackPlatform, PATIENCE_MS } from './platform.js';
import { type DeployRow, FIRST_DEPLOYMENT } from './rows.js';

export interface DeployResult {
  readonly faults: readonly string[];
  /** By the title of the column. */
  readonly figures: Readonly<Record<string, number | string>>;
}

/** `log` receives what the platform does, and the warnings of the instances. */
export async function runRow(row: DeployRow, log: (line: string) => void, slots?: number): Promise<DeployResult> {
  const beganMs = performance.now();
  const note = (line: string): void => log(`${secondsOf(performance.now() - beganMs)} ${line}`);
  const faults: string[] = [];
  const record = async (name: string, check: Promise<string[]>): Promise<void> => {
    faults.push(...(await check.catch((error: Error) => [`${name}: ${error.message}`])));
    note(`checked ${name}`);
  };
  const platform = new LoopbackPlatform({ ...row, slots, port: await freePort() });
  platform.on('log', note).on('fault', (text) => faults.push(text));
  const load = new DeployLoad(platform);
  const hasNotice = row.noticeSeconds > 0;
  let [deployMs, killed] = [0, 0];
  try {
    await platform.start(FIRST_DEPLOYMENT, row.instances);
    await load.start();
    const isUnderLoad = (): boolean =>
      load.doneJobs.length > 0 &&
      load.readers.every(({ texts }) => [...texts.values()].every(({ length }) => length > 0));
    await until('all readers and a worker are busy', PATIENCE_MS, isUnderLoad);
    const deployBeganMs = performance.now();
    await row.deploy(platform);
    killed = await platform.untilStopped();
    deployMs = performance.now() - deployBeganMs;
    await record('health', checkHealth(platform));
    await load.stop();
    await Promise.all([
      record('messages', checkMessages(platform, load)),
      record('keys', checkKeys(platform, load)),
      record('jobs', checkJobs(platform, load)),
      record('streams', checkStreams(load, hasNotice)),
      record('backup', checkBackup(platform)),
    ]);
    faults.push(...checkUndisturbed(load, hasNotice));
  } catch (error) {
    faults.push((error as Error).message);
  }
  const figures = { ...figuresOf(load), 'killed instances': killed, 'deploy, s': secondsOf(deployMs) };
  await load.close().finally(() => platform.close());
  return { faults, figures };
}

function figuresOf(load: DeployLoad): DeployResult['figures'] {
  const { rooms, acked, answers, doneJobs } = load;
  return {
    messages: [...rooms.values()].flat().length,
    keys: acked.doc.length,
    jobs: acked.job.length + acked.mail.length,
    'repeated jobs': doneJobs.length - new Set(doneJobs).size,
    'whole streams': `${answers.filter(({ end }) => end === 'done').length} of ${answers.length}`,
    gaps: gapsOf(load).length,
    'failed publishes': load.failedPublishes.length,
    'longest publish, s': secondsOf(load.longestPublishMs),
  };
}

function secondsOf(ms: number): string {
  return (ms / 1_000).toFixed(1);
}
