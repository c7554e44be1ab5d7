/** The output of `halod start`: the ready line, and then the node's log. */
import cluster from 'node:cluster';
import { isDeepStrictEqual } from 'node:util';
import { isOpen, type Launcher, usesTokens } from '../../config/openness.js';
import type { NodeOptions } from '../../config/options.js';
import type { MemberTransition } from '../../core/cluster/events.js';
import type { DrainProgress } from '../../core/host/ports.js';
import type { Restored } from '../../core/log/ports.js';
import { type AdminAct, describeAct } from '../../node/access/logs/admin-log.js';
import type { Node } from '../../node/node.js';
import { colour, countOf, escaped, logTime, note, noteColour, noteWithTime, printJson, printLine } from '../output.js';
import { addOneCommand, addOneHints, quoted } from './start-command.js';

function describeRestored({ messages, channels, damaged }: Restored): string {
  const found = `${countOf(messages, 'message')} of ${countOf(channels, 'channel')}`;
  return damaged === 0 ? found : `${found} (damaged records were skipped)`;
}

const PROGRESS_INTERVAL_MS = 1_000;
/** A node may wait for its cluster forever, so it keeps only this many of the latest lines until then. */
const PENDING_LINES_MAX = 10_000;

/** Prints the events of the node, as text or as JSON. */
export class StartReporter {
  readonly #node: Node;
  readonly #json: boolean;
  readonly #launcher: Launcher;
  #serving = false;
  #hasReportedDraining = false;
  #isSilent = false;
  #lastProgress: DrainProgress | null = null;
  #lastProgressAt = 0;
  /** Each prints a line once the node is ready, because the ready line must come first. */
  readonly #pendingLines: (() => void)[] = [];

  constructor(node: Node, json: boolean, launcher: Launcher) {
    this.#launcher = launcher;
    this.#node = node;
    this.#json = json;
    node.on('warning', (text, isAlarm) => this.warn(text, { isAlarm }));
    node.on('draining', () => this.reportDraining());
    node.on('drain', (progress) => this.#reportProgress(progress));
  }

  warn(text: string, { isAlarm = false } = {}): void {
    if (this.#isSilent) return;
    if (this.#json) this.#log((time) => printJson({ event: 'warning', message: text, time }));
    // even with --json, stderr gets alarms (warnings that must not be overlooked) and all warnings before the ready line
    if (!this.#json || isAlarm || !this.#serving) noteWithTime(`${noteColour('yellow', 'warning')} ${escaped(text)}`);
  }

  /** Like a warning, it goes to stderr before the ready line, because it may say why that is late. */
  reportNotice(text: string): void {
    if (this.#isSilent) return;
    if (this.#json) this.#log((time) => printJson({ event: 'notice', message: text, time }));
    if (!this.#json || !this.#serving) noteWithTime(escaped(text));
  }

  reportMember({ id, url, from, to, because }: MemberTransition): void {
    const previous = from ?? 'new';
    this.#log((time) => {
      if (this.#json) printJson({ event: 'member', member: { id, url }, state: to, previous, reason: because, time });
      else noteWithTime(escaped(`member ${id} at ${url}: ${previous} → ${to} (${because})`), time);
    });
  }

  reportAct(act: AdminAct): void {
    this.#log((time) => {
      if (this.#json) printJson({ event: 'admin', ...act, time });
      else noteWithTime(`admin ${escaped(describeAct(act))}`, time);
    });
  }

  reportCertificate(): void {
    this.#log((time) => {
      if (this.#json) printJson({ event: 'certificate', time });
      else noteWithTime('loaded the new TLS certificate', time);
    });
  }

  /** `print` gets the time of this call, even if it has to wait for the ready line. */
  #log(print: (time: string) => void): void {
    if (this.#isSilent) return;
    const time = logTime();
    if (this.#serving) print(time);
    else if (this.#pendingLines.push(() => print(time)) > PENDING_LINES_MAX) this.#pendingLines.shift();
  }

  /** `changed`: the names of options. With --json, all but workers also write to stderr, because `halod cluster` shows only stderr. */
  reportReloaded(changed: readonly string[]): void {
    if (this.#isSilent) return;
    if (this.#json) printJson({ event: 'reloaded', changed, time: logTime() });
    // the time gets a line of its own, because programs read the list up to the end of its line
    else noteWithTime('admin reload');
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
    this.#printReady(options, tookMs);
    for (const print of this.#pendingLines.splice(0)) print();
  }

  #printReady(options: NodeOptions, tookMs: number): void {
    const { id, url, adminUrl, restored } = this.#node;
    const hasHistory = restored !== null && restored.messages + restored.damaged > 0;
    if (this.#json) {
      const admin = adminUrl === '' ? {} : { admin: adminUrl };
      printJson({ event: 'ready', id, url, cluster: options.cluster, ...admin, time: logTime() });
      if (hasHistory) printJson({ event: 'history', directory: options.data, ...restored, time: logTime() });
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
    const isOpenToAll = isOpen(options, this.#launcher);
    if (isOpenToAll && !options.insecure) printLine('  access    open to every program on this machine');
    if (options.console) printLine(`  console   ${adminUrl || url}/console`);
    printLine(`  add one   ${addOneCommand(options, url, this.#launcher)}`);
    for (const hint of addOneHints(options)) printLine(`            ${hint}`);
    const tokenFlag = usesTokens(options) ? ' --token YOUR_TOKEN' : '';
    const credential = options.apiKey.length > 0 ? ' --api-key YOUR_KEY' : tokenFlag;
    printLine(`  try it    halod publish room:1 '{"text":"hi"}' --node ${quoted(url)}${credential}`);
    if (options.apiKey.length === 0 && usesTokens(options))
      note(
        '/metrics and halod drain need an API key, which this node does not have (--api-key); use SIGTERM to drain it',
      );
    if (options.insecure && (isOpenToAll || options.clusterSecret.length + options.apiKey.length === 0))
      this.warn('insecure: anyone who reaches this port can get in');
  }

  reportDraining(): void {
    if (this.#hasReportedDraining || this.#isSilent) return;
    this.#hasReportedDraining = true;
    if (this.#json) return printJson({ event: 'draining', time: logTime() });
    noteWithTime(`member ${this.#node.id} at ${this.#node.url}: alive → draining (this node)`);
    note('leaving: handing over slots and moving clients; a second signal stops at once');
  }

  #reportProgress(progress: DrainProgress): void {
    if (this.#isSilent || isDeepStrictEqual(progress, this.#lastProgress)) return;
    // under load the figures change ten times a second, which is too fast to read
    const isTooSoon = !this.#json && performance.now() - this.#lastProgressAt < PROGRESS_INTERVAL_MS;
    if (isTooSoon && progress.phase === this.#lastProgress?.phase) return;
    this.#lastProgress = progress;
    this.#lastProgressAt = performance.now();
    const { phase, slotsLeft, sessionsLeft, entriesLeft } = progress;
    if (this.#json) printJson({ event: 'drain', phase, slotsLeft, sessionsLeft, entriesLeft, time: logTime() });
    else if (phase === 'left') note('  this node has left');
    else note(`  ${phase}: ${countOf(sessionsLeft, 'client')} to move, ${countOf(entriesLeft, 'message')} to copy`);
  }
}
