/**
 * Publishes chat logs through a cluster of real nodes and checks what its readers get: each file is a channel, and every
 * reader of it must get each line once, unchanged and in the order of the file, whichever node it is connected to.
 */

import { basename } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { type Client, connect, publisher } from '../../lib/client/index.js';
import { readTextFile } from '../../lib/config/text.js';
import { Checker, missingOf } from '../harness/checker.js';
import type { Figure } from '../harness/figures.js';
import { sum } from '../harness/stats.js';
import { TortureCluster } from '../torture/harness/cluster.js';
import { LoopbackNetwork } from '../torture/harness/network.js';
import { timeFigures } from '../torture/recorded-events.js';
import { type ChatLine, parseChatLog, SERVER_NICK, UNKNOWN_NICK } from './chat-log.js';

/** Lines that are published with one call. */
const BATCH_LINES = 16;
/** After this long without a delivery, undelivered lines count as missing. */
const LAST_DELIVERY_TIMEOUT_MS = 10_000;

/** The data of a published message. */
interface PublishedLine {
  /** The line's index in the file. */
  readonly index: number;
  readonly nick: string;
  readonly line: string;
}

export interface ReplayOptions {
  readonly nodes: number;
  /** Per channel. */
  readonly readers: number;
}

export async function replay(
  paths: readonly string[],
  { nodes, readers }: ReplayOptions,
  showProgress: (text: string) => void,
): Promise<Figure[]> {
  const files = await Promise.all(paths.map(async (path) => parseChatLog(await readTextFile(path))));
  const empty = files.findIndex((lines) => lines.every(({ kind }) => kind === 'other'));
  if (empty >= 0) throw new Error(`${paths[empty]} has no line of a chat, such as [09:14] <nick> text`);
  const channels = paths.map((path, index) => `log:${index}:${basename(path).replace(/[^\w.-]/g, '')}`);
  const cluster = new TortureCluster({
    network: new LoopbackNetwork(),
    options: ['--preset', 'local'],
    isVerbose: false,
  });
  await cluster.startAll(nodes);
  const { urls } = cluster;
  // Files and readers are numbered from 0, and the readers take the files in turn. A channel has the number of its file.
  const readerCount = files.length * readers;
  const fileOf = (reader: number) => reader % files.length;
  const checker = new Checker(Int32Array.from({ length: readerCount }, (_, reader) => fileOf(reader)));
  const sentAt = files.map((lines) => new Float64Array(lines.length));
  const latenciesMs: number[] = [];
  let altered = 0;
  let gaps = 0;
  let lastDeliveryAt = 0;

  const onLine = (reader: number, { index, line }: PublishedLine): void => {
    const file = fileOf(reader);
    if (files[file]![index]?.line !== line) altered++;
    else if (checker.recordDelivery(reader, file, index)) latenciesMs.push(performance.now() - sentAt[file]![index]!);
    lastDeliveryAt = performance.now();
  };
  const clients = await Promise.all(
    Array.from({ length: readerCount }, (_, reader) => {
      // the readers of each file are spread over all nodes, and `relay` keeps them from moving to the owner of the channel
      const url = urls[(fileOf(reader) + Math.floor(reader / files.length)) % urls.length]!;
      const client = connect([url], { relay: true });
      const subscription = client.subscribe(channels[fileOf(reader)]!, { after: 'start' });
      subscription.on('message', ({ data }) => onLine(reader, data as PublishedLine));
      subscription.on('gap', () => gaps++);
      return new Promise<Client>((resolve) => subscription.on('subscribed', () => resolve(client)));
    }),
  );

  const source = publisher(urls);
  const startedAt = performance.now();
  const publishFile = async (lines: readonly ChatLine[], file: number): Promise<number> => {
    let notStored = 0;
    for (let from = 0; from < lines.length; from += BATCH_LINES) {
      const batch = lines.slice(from, from + BATCH_LINES).map(({ nick, line }, i) => {
        sentAt[file]![from + i] = performance.now();
        return { channel: channels[file]!, data: { index: from + i, nick, line } satisfies PublishedLine };
      });
      notStored += (await source.publishMany(batch)).filter((outcome) => 'error' in outcome).length;
      showProgress(`${checker.delivered.toLocaleString('en-US')} deliveries`);
    }
    return notStored;
  };
  const notStored = sum(await Promise.all(files.map(publishFile)));
  const lineCount = sum(files.map((file) => file.length));
  lastDeliveryAt = performance.now();
  const isStalled = () => performance.now() - lastDeliveryAt >= LAST_DELIVERY_TIMEOUT_MS;
  while (checker.delivered < lineCount * readers && !isStalled()) await pause(20);
  const seconds = (lastDeliveryAt - startedAt) / 1_000;
  // A repeated message may still come after the last new one, so wait a moment longer.
  await pause(500);
  await Promise.all(clients.map((client) => client.close()));
  await source.close();
  await cluster.close();
  const { repeated, reordered } = checker.faults;
  const missing = missingOf(
    checker.progress(),
    Int32Array.from(files, (file) => file.length),
  ).length;
  return [
    { name: 'channels', value: files.length },
    { name: 'lines', value: lineCount },
    { name: 'people', value: sum(files.map(peopleIn)) },
    { name: 'delivered', value: checker.delivered },
    { name: 'missing', value: missing, goalMax: 0 },
    { name: 'repeated', value: repeated, goalMax: 0 },
    { name: 'out of order', value: reordered, goalMax: 0 },
    { name: 'altered', value: altered, goalMax: 0 },
    { name: 'gaps', value: gaps, goalMax: 0 },
    { name: 'not stored', value: notStored, goalMax: 0 },
    { name: 'lines/s', value: lineCount / seconds },
    { name: 'deliveries/s', value: checker.delivered / seconds },
    ...timeFigures('publish to callback', latenciesMs),
  ];
}

function peopleIn(lines: readonly ChatLine[]): number {
  const nicks = new Set(lines.map(({ nick }) => nick));
  for (const notPerson of [SERVER_NICK, UNKNOWN_NICK]) nicks.delete(notPerson);
  return nicks.size;
}
