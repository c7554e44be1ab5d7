/** `halod top`: shows a cluster in the terminal and refreshes it until Ctrl-C; with --json it prints one line per refresh. */

import { setTimeout as pause } from 'node:timers/promises';
import { stripVTControlCharacters as plain } from 'node:util';
import type { ClusterInfo } from '../core/cluster/cluster-info.js';
import { isLive } from '../core/cluster/membership/types.js';
import { readDurationMs } from './arguments.js';
import { CommandError } from './failure.js';
import { colour, printJson } from './output.js';
import { RateMeter, type Rates } from './rates.js';
import { authorization, type CommonOptions, getCluster } from './request.js';
import { formatStatus } from './status.js';

/** Terminal escape codes. The first two also hide and show the cursor. */
const ENTER_SCREEN = '\u001b[?1049h\u001b[?25l';
const LEAVE_SCREEN = '\u001b[?25h\u001b[?1049l';
const CURSOR_HOME = '\u001b[H';
const CLEAR_LINE = '\u001b[K';
const CLEAR_REST = '\u001b[J';

const INTERVAL_MIN_MS = 100;
const METRICS_TIMEOUT_MS = 1_000;

export async function runTop(options: CommonOptions & { readonly interval: string }): Promise<void> {
  const intervalMs = readDurationMs('--interval', options.interval, INTERVAL_MIN_MS);
  const usesScreen = process.stdout.isTTY && !options.json;
  const stop = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => stop.abort());
  process.stdout.once('error', () => stop.abort());
  // Wait for the first answer before clearing the screen, so that a wrong address is reported as in other commands.
  let cluster = await getCluster(options);
  let warning = '';
  const meters = new Map<string, RateMeter>();
  let rates = await readRates(liveUrls(cluster), meters, options);
  if (usesScreen) process.stdout.write(ENTER_SCREEN);
  try {
    for (;;) {
      if (options.json) printJson({ ...cluster, rates: Object.fromEntries(rates) });
      else draw(cluster, rates, warning, usesScreen);
      await pause(intervalMs, undefined, { signal: stop.signal }).catch(() => undefined);
      if (stop.signal.aborted) break;
      const answer = await askAny([options.node, ...liveUrls(cluster)], options);
      cluster = answer ?? cluster;
      rates = await readRates(liveUrls(cluster), meters, options);
      warning = answer ? '' : 'no node answers; showing the last known state';
    }
  } finally {
    if (usesScreen) process.stdout.write(LEAVE_SCREEN);
  }
}

function draw(cluster: ClusterInfo, rates: ReadonlyMap<string, Rates>, warning: string, usesScreen: boolean): void {
  const heading = `${new Date().toLocaleTimeString('en-GB')}  ${warning === '' ? '' : colour('red', warning)}`;
  const lines = [heading, '', ...formatStatus(cluster, rates)];
  if (!usesScreen) {
    process.stdout.write(`${lines.join('\n')}\n\n`);
    return;
  }
  // each line ends with a newline, which would scroll the screen if it stood in the last row
  const rows = process.stdout.rows - 1;
  const columns = process.stdout.columns;
  // lines that are cut lose their colours, because a cut could fall within a colour code
  const fitting = lines
    .slice(0, rows)
    .map((line) => (plain(line).length > columns ? plain(line).slice(0, columns) : line));
  process.stdout.write(`${CURSOR_HOME}${fitting.map((line) => `${line}${CLEAR_LINE}\n`).join('')}${CLEAR_REST}`);
}

/** Asks one node after the other until one answers, because any of them may have died. */
async function askAny(urls: readonly string[], options: CommonOptions): Promise<ClusterInfo | undefined> {
  for (const node of new Set(urls)) {
    try {
      return await getCluster({ ...options, node });
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
    }
  }
  return undefined;
}

/** Rates by URL. A rate needs two readings, so a node appears only from its second answer on. */
async function readRates(
  urls: readonly string[],
  meters: Map<string, RateMeter>,
  { apiKey }: CommonOptions,
): Promise<ReadonlyMap<string, Rates>> {
  for (const url of meters.keys()) if (!urls.includes(url)) meters.delete(url);
  for (const url of urls) if (!meters.has(url)) meters.set(url, new RateMeter());
  const rates = new Map<string, Rates>();
  await Promise.all(
    [...meters].map(async ([url, meter]) => {
      const read = await meter.read(url, authorization(apiKey), METRICS_TIMEOUT_MS);
      if (read !== undefined) rates.set(url, read);
    }),
  );
  return rates;
}

function liveUrls(cluster: ClusterInfo): string[] {
  return cluster.nodes.filter(isLive).map((node) => node.url);
}
