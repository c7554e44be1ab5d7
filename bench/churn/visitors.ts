/** One hour's users, patterns, groups, keys and channels. No name is ever used again. */
import { connect, publisher } from '../../lib/client/index.js';
import { createToken } from '../../lib/index.js';

export const SECRETS = { clusterSecret: 'c'.repeat(32), apiKey: 'k'.repeat(32), tokenSecret: 't'.repeat(32) } as const;
export const PER_HOUR = { users: 20, groups: 4, orders: 200 } as const;
const TEXT = 'x'.repeat(200);

type App = ReturnType<typeof publisher>;

export async function churn(urls: readonly string[], hour: number): Promise<void> {
  const app = publisher(urls, { apiKey: SECRETS.apiKey });
  const names = (count: number): string[] => Array.from({ length: count }, (_, i) => `h${hour}-${i}`);
  await Promise.all(names(PER_HOUR.orders).map((name) => app.publish(`order:${name}`, TEXT)));
  await Promise.all([
    ...names(PER_HOUR.users).map((user) => visit(urls, app, user)),
    ...names(PER_HOUR.groups).map((group) => work(urls, app, group)),
  ]);
  await app.close();
}

/** A user reads a pattern and a room, and leaves messages, an edit, a deletion, and keys that end in each of the three ways. */
async function visit(urls: readonly string[], app: App, user: string): Promise<void> {
  const token = await createToken({ user, secret: SECRETS.tokenSecret, channels: ['*'] });
  const client = connect(urls, { token });
  const inbox = client.subscribe({ match: `inbox:${user}:*` });
  const room = client.subscribe(`room:${user}`, { presence: true, state: true });
  const lobby = client.subscribe('lobby', { presence: true });
  await client.ready();
  await Promise.all([
    new Promise((resolve) => inbox.on('message', resolve)),
    app.publish(`inbox:${user}:1`, TEXT),
    app.publish(`@${user}`, TEXT),
  ]);
  const { id } = await room.publish(TEXT);
  await Promise.all([
    room.publish('edited', { replaces: id }),
    room.set('expires', TEXT),
    room.set('removed', TEXT),
    room.remove('removed'),
    lobby.set(user, true, { while: 'connected' }),
  ]);
  await remove(urls, `history/room:${user}/${id}`);
  client.close();
}

/** A group is created, does one job, and is deleted with another one waiting. */
async function work(urls: readonly string[], app: App, group: string): Promise<void> {
  let onJob = (): void => undefined;
  const job = new Promise<void>((resolve) => {
    onJob = resolve;
  });
  const worker = app.consume(group, { match: `job:${group}:*` }, onJob);
  await worker.ready();
  await Promise.all([job, app.publish(`job:${group}:1`, TEXT)]);
  await worker.close();
  await app.publish(`job:${group}:2`, TEXT);
  await remove(urls, `groups/${group}`);
}

async function remove(urls: readonly string[], path: string): Promise<void> {
  const headers = { authorization: `Bearer ${SECRETS.apiKey}` };
  const response = await fetch(`${urls[0]}/v1/${path}`, { method: 'DELETE', headers });
  const text = await response.text();
  if (!response.ok) throw new Error(`DELETE ${path}: ${text}`);
}
