/**
 * `halod start` and `halod dev`: run a node in this process until a signal or a drain ends it. After the first signal the node hands over
 * slots and clients. A second signal ends the process at once. SIGHUP reloads secrets and certificates.
 */

import cluster from 'node:cluster';
import type { Launcher } from '../../config/openness.js';
import type { NodeOptions } from '../../config/options.js';
import { joinedSecrets, type OptionSources, type ResolvedOptions, resolveOptions } from '../../config/resolve.js';
import { Core } from '../../core/core.js';
import { checkAllRead, nodeDirectories } from '../../node/disk/data-layout.js';
import { coreOptions } from '../../node/lifecycle/core-options.js';
import { announcesAbortedJoin } from '../../node/lifecycle/shutdown/successors.js';
import type { Reloadable } from '../../node/lifecycle/starter.js';
import { Node } from '../../node/node.js';
import { SHARED_IDENTITY_ADVICE } from '../../node/peers/links/link-warnings.js';
import type { SeedRefusal } from '../../node/peers/links/seed-refusal.js';
import { CommandError, EXIT, UsageError } from '../failure.js';
import { reportFailure } from '../output.js';
import { receiveSignals } from './child-signals.js';
import { prepareDefaultDirectory } from './default-directory.js';
import { tuneGarbageCollector } from './garbage-collector.js';
import { onHangup } from './hangup.js';
import { reload } from './reload.js';
import { StartReporter } from './reporter.js';
import { checkWorkerOptions, joinGroup, runWorkers } from './workers.js';

/** The process exits this long after the command has ended, so that its last output is still written. */
const EXIT_DELAY_MS = 50;
/** The exit codes that a shell reports for a process that was ended by a signal. */
const EXIT_BY_SIGNAL = { SIGINT: 130, SIGTERM: 143 } as const;

export async function runStart(
  launcher: Launcher,
  flags: ReadonlyMap<string, unknown>,
  configFile: string | undefined,
): Promise<number> {
  const sources = { launcher, flags, environment: process.env, configFile };
  const resolved = await resolveOptions(sources).catch((error: unknown) => {
    // the channel to the primary process would keep a worker running
    process.channel?.unref();
    throw error;
  });
  // reported here, because `json` may also come from the environment or the config file
  return run(resolved, sources).catch((error: unknown) => reportFailure(error, resolved.json ? 'log' : 'text'));
}

async function run(resolved: ResolvedOptions, sources: OptionSources): Promise<number> {
  if (cluster.isWorker) return runNode(resolved, sources);
  const { options, json } = resolved;
  if (options.workers > 1) checkWorkerOptions(options);
  checkAllRead(options.data, nodeDirectories(options.data, options.workers));
  await prepareDefaultDirectory(options, sources.launcher);
  return options.workers > 1 ? runWorkers(options, json) : runNode(resolved, sources);
}

async function runNode(resolved: ResolvedOptions, sources: OptionSources): Promise<number> {
  const { options: given, json, warnings, hasDefaultMemory } = resolved;
  const { launcher } = sources;
  const options = withOwnDirectory(given);
  tuneGarbageCollector();
  const startedAt = performance.now();
  let fail!: (error: Error) => void;
  let reloadable!: Reloadable;
  const node = new Node(
    options,
    (allOptions, identity, url, ports) => new Core(coreOptions(allOptions, identity, url), ports),
    {}, // not embedded in an app
    {
      launcher,
      optionWarnings: warnings,
      hasDefaultMemory,
      onRefused: (refusal) => fail(refusalError(refusal)),
      onMemberChange: (change) => reporter.reportMember(change),
      onAdminAct: (act) => reporter.reportAct(act),
      onNotice: (text) => reporter.reportNotice(text),
      takeReloadable: (parts) => {
        reloadable = parts;
      },
    },
  );
  const reporter: StartReporter = new StartReporter(node, json, launcher);
  for (const warning of joinedSecrets(process.env)) reporter.warn(warning);
  const ended = new Promise<number>((resolve, reject) => {
    node.once('closed', () => resolve(EXIT.done));
    node.once('superseded', () =>
      reject(
        new CommandError(
          'superseded',
          `another process runs with the identity of this node; ${SHARED_IDENTITY_ADVICE}`,
        ),
      ),
    );
    node.once('failed', reject);
    fail = reject;
    stopOnSignals(node, reporter, resolve);
  });
  try {
    await Promise.race([ended, start(node, options, reporter, startedAt)]);
    reloadOnHangup(reloadable, node.options, sources, reporter);
    reloadable.onCertificateRenewal(() => reporter.reportCertificate());
    return await ended;
  } finally {
    // A refused node still tries its seeds, but must not print more or keep the process running.
    reporter.silence();
    setTimeout(() => process.exit(), EXIT_DELAY_MS);
  }
}

function withOwnDirectory(options: NodeOptions): NodeOptions {
  return { ...options, data: nodeDirectories(options.data, 1)[0] ?? '' };
}

async function start(node: Node, options: NodeOptions, reporter: StartReporter, startedAt: number): Promise<void> {
  await node.start();
  if (cluster.isWorker && node.state !== 'left') joinGroup(node);
  reporter.reportReady(options, performance.now() - startedAt);
}

function reloadOnHangup(node: Reloadable, running: NodeOptions, sources: OptionSources, reporter: StartReporter): void {
  const readOptions = async (): Promise<NodeOptions> => withOwnDirectory((await resolveOptions(sources)).options);
  // An alarm also goes to stderr, which is all that `halod cluster` shows. A worker needs none, because its stdout is passed on.
  const warn = (text: string): void => reporter.warn(text, { isAlarm: !cluster.isWorker });
  let lastReload = Promise.resolve();
  onHangup(() => {
    // reloads run one at a time, so that a slow one cannot restore a secret that a later one has removed
    lastReload = lastReload.then(async () => {
      const changed = await reload(node, running, { readOptions, warn });
      if (changed !== null) reporter.reportReloaded(changed);
    });
  });
}

function refusalError({ seed, code, text }: SeedRefusal): UsageError {
  return new UsageError(`${seed} refuses this node: ${text}`, code === 'secret' ? 'wrong-secret' : 'wrong-cluster');
}

function stopOnSignals(node: Node, reporter: StartReporter, end: (exitCode: number) => void): void {
  receiveSignals();
  let signals = 0;
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, () => {
      // Ctrl-C also reaches the workers directly. They ignore it, because the primary process stops them with SIGTERM
      if (cluster.isWorker && signal === 'SIGINT') return;
      signals++;
      if (signals > 1) process.exit(EXIT_BY_SIGNAL[signal]);
      if (reporter.serving) reporter.reportDraining();
      else reporter.silence();
      (reporter.serving ? node.close() : abortJoin(node)).then(
        () => end(EXIT.done),
        () => end(EXIT.failed),
      );
    });
  }
}

async function abortJoin(node: Node): Promise<void> {
  const hasCore = node.state === 'joining' || node.state === 'serving';
  if (hasCore && announcesAbortedJoin(node.core, node.restored)) await node.drain();
}
