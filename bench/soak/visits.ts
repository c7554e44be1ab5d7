/** The users of the app. Rooms are shared, but each visitor, job and answer has a name that is never used again. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Client, Publisher } from '../../lib/client/index.js';
import type { Remote } from '../harness/remote.js';
import { connectAs, type SoakCluster, TRANSPORTS } from './cluster.js';
import type { SoakNode } from './node.js';

const ROOMS = Array.from({ length: 20 }, (_, i) => `room:${i}`);
const MESSAGES = 4;
const MESSAGE_PAUSE_MS = 10_000;
const VISITS_PER_ANSWER = 4;
const CHUNKS = Array.from({ length: 20 }, (_, i) => `word ${i} `);
const TEXT = 'x'.repeat(200);

/** One user on each transport reads all rooms for the whole run, which reveals what a long connection accumulates. */
export function stayConnected({ urls }: SoakCluster, onGap: (reason: string) => void): void {
  for (const transport of TRANSPORTS) {
    const client = connectAs(`resident-${transport}`, urls, transport);
    for (const channel of ROOMS) readRoom(client, channel, onGap);
  }
}

/** Only the node that serves this reader keeps a window of the pattern's recent messages. */
export function readPattern({ urls }: SoakCluster, onGap: (reason: string) => void): void {
  const rooms = connectAs('pattern-reader', urls, 'websocket').subscribe({ match: 'room:*' });
  rooms.on('message', () => undefined);
  rooms.on('gap', ({ reason }) => onGap(reason));
}

/** Rejects if the user meets an error or a gap. */
export async function visit({ nodes, urls }: SoakCluster, backend: Publisher, index: number): Promise<void> {
  const user = `user${index}`;
  const client = connectAs(user, urls, TRANSPORTS[index % TRANSPORTS.length]!);
  try {
    await Promise.all([
      chat(client, user, ROOMS[index % ROOMS.length]!),
      awaitJob(client, user, backend),
      index % VISITS_PER_ANSWER === 0 && readAnswer(client, user, nodes[index % nodes.length]!.object),
    ]);
  } finally {
    await client.close();
  }
}

function readRoom(client: Client, channel: string, onGap: (reason: string) => void) {
  const room = client.subscribe(channel, { presence: true, state: true });
  room.on('message', () => undefined);
  room.on('gap', ({ reason }) => onGap(reason));
  return room;
}

async function chat(client: Client, user: string, channel: string): Promise<void> {
  const gaps: string[] = [];
  const room = readRoom(client, channel, (reason) => gaps.push(reason));
  await room.set(`online:${user}`, true, { while: 'connected' });
  await room.set(`draft:${user}`, TEXT);
  for (let i = 0; i < MESSAGES; i++) await room.publish(TEXT).then(() => pause(MESSAGE_PAUSE_MS));
  await room.remove(`draft:${user}`);
  if (gaps.length > 0) throw new Error(`${channel} had gaps: ${gaps.join(', ')}`);
}

async function awaitJob(client: Client, user: string, backend: Publisher): Promise<void> {
  const inbox = client.subscribe(`@${user}`, { after: 'start' });
  const result = new Promise((resolve) => inbox.on('message', resolve));
  await Promise.all([result, backend.publish(`job:${user}`, { replyTo: `@${user}`, result: 'done' })]);
}

async function readAnswer(client: Client, user: string, node: Remote<SoakNode>): Promise<void> {
  const channel = `answer:${user}`;
  let text = '';
  const read = async (): Promise<void> => {
    for await (const { data } of client.subscribe(channel, { after: 'start' })) text += data;
  };
  await Promise.all([read(), node.answer(channel, CHUNKS)]);
  if (text !== CHUNKS.join('')) throw new Error(`${channel} arrived as "${text}"`);
}
