/**
 * `halod start`: runs a node in this process until a signal or a drain ends it. After the first signal the node hands over
 * slots and clients. A second signal ends the process at once. SIGHUP reloads secrets and certificates.
 */

import cluster from 'node:cluster';
import { isDeepStrictEqual } from 'node:util';
import { missingSecurity, usesTokens } from '../../config/complete.js';
import type { NodeOptions } from '../../config/options.js';
import { joinedSecrets, type OptionSources, resolveOptions } from '../../config/resolve.js';
import { Core } from '../../core/core.js';
import type { DrainProgress } from '../../core/host/ports.js';
import type { Restored } from '../../core/log/ports.js';
import { coreOptions } from '../../node/core-options.js';
import type { SeedRefusal } from '../../node/links/link-warnings.js';
import { Node, type Reloadable } from '../../node/node.js';
import { CommandError, EXIT, UsageError } from '../failure.js';
import { colour, countOf, escaped, note, noteColour, printJson, printLine } from '../output.js';
import { tuneGarbageCollector } from './garbage-collector.js';
import { onHangup } from './hangup.js';
import { reload } from './reload.js';
import { addOneCommand, quoted } from './start-command.js';
import { joinGroup, runWorkers } from './workers.js';

/** The process exits this long after the command has ended, so that its last output is still written. */
const EXIT_DELAY_MS = 50;
/** The exit codes that a shell reports for a process that was ended by a signal. */
const EXIT_BY_SIGNAL = { SIGINT: 130, SIGTERM: 143 } as const;

export async function runStart(flags: ReadonlyMap<string, unknown>, configFile: string | undefined): Promise<number> {
  const sources = { flags, environment: process.env, configFile };
  const { options, json } = await resolveOptions(sources);
  if (options.workers > 1 && cluster.isPrimary) return runWorkers(options, json);
  tuneGarbageCollector();
  const startedAt = performance.now();
  let fail!: (error: Error) => void;
  let reloadable!: Reloadable;
  const node = new Node(
    options,
    (allOptions, identity, url, ports) => new Core(coreOptions(allOptions, identity, url), ports),
    {}, // not embedded in an app
    {
      onRefused: (refusal) => fail(refusalError(refusal)),
      takeReloadable: (parts) => {
        reloadable = parts;
      },
    },
  );
  const reporter = new StartReporter(node, json);
  for (const warning of joinedSecrets(process.env)) reporter.warn(warning);
  const ended = new Promise<number>((resolve, reject) => {
    node.once('closed', () => resolve(EXIT.done));
    node.once('superseded', () =>
      reject(new CommandError('superseded', 'another process was started with the identity of this node')),
    );
    node.once('failed', reject);
    fail = reject;
    stopOnSignals(node, reporter, resolve);
  });
  try {
    await Promise.race([ended, start(node, options, reporter, startedAt)]);
    reloadOnHangup(reloadable, node.options, sources, reporter);
    return await ended;
  } finally {
    // A refused node still tries its seeds, but must not print more or keep the process running.
    reporter.silence();
    setTimeout(() => process.exit(), EXIT_DELAY_MS);
  }
}

async function start(node: Node, options: NodeOptions, reporter: StartReporter, startedAt: number): Promise<void> {
  await node.start();
  if (cluster.isWorker) joinGroup(node);
  reporter.reportReady(options, performance.now() - startedAt);
}

function reloadOnHangup(node: Reloadable, running: NodeOptions, sources: OptionSources, reporter: StartReporter): void {
  const readOptions = async (): Promise<NodeOptions> => (await resolveOptions(sources)).options;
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
  let signals = 0;
  for (const signal of ['SIGINT', 'SIGTERM'] as const) {
    process.on(signal, () => {
      // Ctrl-C also reaches the workers directly. They ignore it, because the primary process stops them with SIGTERM
      if (cluster.isWorker && signal === 'SIGINT') return;
      signals++;
      if (signals > 1) process.exit(EXIT_BY_SIGNAL[signal]);
      if (!reporter.serving) return end(EXIT.done);
      reporter.reportDraining();
      node.close().then(
        () => end(EXIT.done),
        () => end(EXIT.failed),
      );
    });
  }
}

function describeRestored({ messages, channels, damaged }: Restored): string {
  const found = `${countOf(messages, 'message')} of ${countOf(channels, 'channel')}`;
  return damaged === 0 ? found : `${found} (damaged records were skipped)`;
}

const PROGRESS_INTERVAL_MS = 1_000;

/** Prints the events of the node, as text or as JSON. */
class StartReporter {
  readonly #node: Node;
  readonly #json: boolean;
  #serving = false;
  #hasReportedDraining = false;
  #isSilent = false;
  #lastProgress: DrainProgress | null = null;
  #lastProgressAt = 0;
  /** Warnings to print once the node is ready, because the ready line must come first on stdout. */
  #pendingWarnings: string[] = [];

  constructor(node: Node, json: boolean) {
    this.#node = node;
    this.#json = json;
    node.on('warning', (text, isAlarm) => this.warn(text, { isAlarm }));
    node.on('draining', () => this.reportDraining());
    node.on('drain', (progress) => this.#reportProgress(progress));
  }

  warn(text: string, { isAlarm = false } = {}): void {
    if (this.#isSilent) return;
    if (this.#json && this.#serving) printJson({ event: 'warning', message: text });
    else if (this.#json) this.#pendingWarnings.push(text);
    // even with --json, stderr gets alarms (warnings that must not be overlooked) and all warnings before the ready line
    if (!this.#json || isAlarm || !this.#serving) note(`${noteColour('yellow', 'warning')} ${escaped(text)}`);
  }

  /** `changed`: the names of options. With --json, all but workers also write to stderr, because `halod cluster` shows only stderr. */
  reportReloaded(changed: readonly string[]): void {
    if (this.#isSilent) return;
    if (this.#json) printJson({ event: 'reloaded', changed });
    if (!this.#json || !cluster.isWorker)
      note(`reloaded secrets and certificates; changed: ${changed.join(', ') || 'nothing'}`);
  }

  silence(): void {
    this.#isSilent = true;
  }

  get serving(): boolean {
    return this.#serving;
  }

  reportReady(options: NodeOptions, tookMs: number): void {
    this.#serving = true;
    if (this.#isSilent) return;
    const { id, url, adminUrl, restored } = this.#node;
    const hasHistory = restored !== null && restored.messages + restored.damaged > 0;
    if (this.#json) {
      const admin = adminUrl === '' ? {} : { admin: adminUrl };
      printJson({ event: 'ready', id, url, cluster: options.cluster, ...admin });
      if (hasHistory) printJson({ event: 'history', directory: options.data, ...restored });
      for (const message of this.#pendingWarnings) printJson({ event: 'warning', message });
      this.#pendingWarnings = [];
      return;
    }
    const others = this.#node.core
      .cluster()
      .nodes.filter((node) => node.id !== id && node.state !== 'failed' && node.state !== 'left').length;
    const peersText = others === 0 ? 'alone so far' : `with ${countOf(others, 'other node')}`;
    const storage = options.data === '' ? 'in memory' : `on disk in ${options.data}`;
    const seconds = (tookMs / 1_000).toFixed(2);
    printLine(`${colour('bold', 'halod')} node ${id} serves ${colour('cyan', url)} after ${seconds} s`);
    printLine(`  cluster   ${options.cluster}, ${peersText}; history ${storage}`);
    if (hasHistory) printLine(`  history   ${describeRestored(restored)} from ${options.data}`);
    if (options.console) printLine(`  console   ${adminUrl || url}/console`);
    printLine(`  add one   ${addOneCommand(options, url)}`);
    const tokenFlag = usesTokens(options) ? ' --token YOUR_TOKEN' : '';
    const credential = options.apiKey.length > 0 ? ' --api-key YOUR_KEY' : tokenFlag;
    printLine(`  try it    halod publish room:1 '{"text":"hi"}' --node ${quoted(url)}${credential}`);
    if (options.apiKey.length === 0 && usesTokens(options))
      note(
        '/metrics and halod drain need an API key, which this node does not have (--api-key); use SIGTERM to drain it',
      );
    if (options.insecure && missingSecurity(options).length > 0)
      note(`${noteColour('yellow', 'warning')} insecure: anyone who reaches this port can publish, read and join`);
  }

  reportDraining(): void {
    if (this.#hasReportedDraining || this.#isSilent) return;
    this.#hasReportedDraining = true;
    if (this.#json) printJson({ event: 'draining' });
    else note('leaving: handing over slots and moving clients; a second signal stops at once');
  }

  #reportProgress(progress: DrainProgress): void {
    if (this.#isSilent || isDeepStrictEqual(progress, this.#lastProgress)) return;
    // under load the figures change ten times a second, which is too fast to read
    const isTooSoon = !this.#json && performance.now() - this.#lastProgressAt < PROGRESS_INTERVAL_MS;
    if (isTooSoon && progress.phase === this.#lastProgress?.phase) return;
    this.#lastProgress = progress;
    this.#lastProgressAt = performance.now();
    const { phase, slotsLeft, sessionsLeft, entriesLeft } = progress;
    if (this.#json) printJson({ event: 'drain', phase, slotsLeft, sessionsLeft, entriesLeft });
    else if (phase === 'left') note('  this node has left');
    else note(`  ${phase}: ${countOf(sessionsLeft, 'client')} to move, ${countOf(entriesLeft, 'message')} to copy`);
  }
}
