/**
 * `halod trace`: follows one message of a channel through the cluster. It reads the channel at every node and shows how
 * long each node took to deliver the message, measured only with the clock of this process.
 */

import { EventEmitter, once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { type Client, connect } from '../client/index.js';
import type { ChannelLocation } from '../core/cluster/cluster-info.js';
import { isLive } from '../core/cluster/membership/types.js';
import type { PublishedResult } from '../wire/messages.js';
import { checkArgument, checkEncoding } from './arguments.js';
import { CommandError } from './failure.js';
import { colour, countOf, escaped, formatTable, note, printJson, printLine, rightAligned } from './output.js';
import { messageOf } from './publish.js';
import { type CommonOptions, call, getCluster, nodeUrl, pathOf } from './request.js';

/** A node that has not delivered the message after this time is shown as "not delivered". */
const DELIVERY_TIMEOUT_MS = 5_000;

type ReaderEvents = { arrival: [id: string] };

/** A client of this process that reads the channel at one node. */
interface Reader {
  readonly url: string;
  readonly role: 'owner' | 'copy' | 'other';
  readonly client: Client;
  /** When each message arrived, by id. */
  readonly arrivals: Map<string, number>;
}

export async function runTrace(channel: string, data: string | undefined, options: CommonOptions): Promise<void> {
  checkArgument('channel', channel);
  if (data !== undefined) checkEncoding('the data', data);
  const location = await call<ChannelLocation>(options, pathOf('locate', channel));
  const events = new EventEmitter<ReaderEvents>();
  const readers = await openReaderAtEachNode(location, options, events);
  try {
    if (data === undefined) note(`waiting for the next message of ${escaped(channel)}`);
    const startedAt = performance.now();
    const published =
      data === undefined ? null : await call<PublishedResult>(options, '/v1/publish', messageOf(channel, data, {}));
    const storedAt = performance.now();
    const id: string = published?.id ?? (await once(events, 'arrival'))[0];
    const signal = AbortSignal.timeout(DELIVERY_TIMEOUT_MS);
    while (!signal.aborted && !readers.every(({ arrivals }) => arrivals.has(id)))
      await once(events, 'arrival', { signal }).catch(() => undefined);
    // it is not known when another publisher sent its message, so measure from its first arrival
    const arrivalTimes = readers.flatMap(({ arrivals }) => arrivals.get(id) ?? []);
    const from = published === null ? Math.min(...arrivalTimes) : startedAt;
    const delivered = readers.map(({ url, role, arrivals }) => ({ url, role, ms: elapsedMs(arrivals.get(id), from) }));
    const stored = published && { copies: published.copies, ms: elapsedMs(storedAt, startedAt)! };
    if (options.json) printJson({ channel, id, slot: location.slot, ...(stored && { stored }), delivered });
    else show(location, id, stored, delivered);
    if (delivered.every(({ ms }) => ms !== null)) return;
    const message = `some nodes did not deliver ${id} within ${DELIVERY_TIMEOUT_MS / 1_000} s`;
    throw new CommandError('timeout', message, { retry: true });
  } finally {
    await Promise.all(readers.map(({ client }) => client.close()));
  }
}

async function openReaderAtEachNode(
  location: ChannelLocation,
  options: CommonOptions,
  events: EventEmitter<ReaderEvents>,
): Promise<Reader[]> {
  const { nodes, self } = await getCluster(options);
  const { apiKey, token } = options;
  const roles = new Map<string, Reader['role']>(location.copies.map(({ id }) => [id, 'copy']));
  roles.set(location.owner.id, 'owner');
  const readers = nodes.filter(isLive).map(({ id, url }): Reader => {
    // use --node for the node that answered, because its advertised address may not be reachable from here
    const client = connect([id === self ? nodeUrl(options.node) : url], {
      // read at this node, without a redirect to the owner
      relay: true,
      ...(apiKey && { apiKey }),
      ...(token && { token }),
    });
    const arrivals = new Map<string, number>();
    client.subscribe(location.channel).on('message', (message) => {
      arrivals.set(message.id, performance.now());
      events.emit('arrival', message.id);
    });
    return { url, role: roles.get(id) ?? 'other', client, arrivals };
  });
  // a node whose reader does not connect in time is shown as "not delivered"
  const ready = Promise.all(readers.map(({ client }) => client.ready()));
  try {
    await Promise.race([ready, pause(DELIVERY_TIMEOUT_MS, undefined, { ref: false })]);
  } catch (error) {
    await Promise.all(readers.map(({ client }) => client.close()));
    throw error;
  }
  return readers;
}

function show(
  location: ChannelLocation,
  id: string,
  stored: { copies: number; ms: number } | null,
  delivered: { url: string; role: string; ms: number | null }[],
): void {
  printLine(`${colour('bold', escaped(location.channel))}  slot ${location.slot}, message ${escaped(id)}`);
  if (stored !== null) {
    printLine(`  stored on ${countOf(stored.copies, 'node')} after ${stored.ms.toFixed(1)} ms`);
  }
  const rows = delivered
    .toSorted((a, b) => (a.ms ?? Infinity) - (b.ms ?? Infinity))
    .map(({ url, role, ms }) => [escaped(url), role, ms === null ? 'not delivered' : `${ms.toFixed(1)} ms`]);
  for (const line of formatTable(['delivered by', 'role', ...rightAligned('after')], rows)) printLine(`  ${line}`);
}

function elapsedMs(at: number | undefined, from: number): number | null {
  return at === undefined ? null : Math.round((at - from) * 10) / 10;
}
