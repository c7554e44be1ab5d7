/**
 * The archives in data/: what releases have stored. Each has `config.json` with the options of its nodes, `expected.json`,
 * perhaps a backup of the set `single`, and for each set a `--data` directory, or `NAME-0`, `NAME-1` … for a cluster.
 */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';
import { completeOptions } from '../../lib/config/complete.js';
import type { GivenOptions } from '../../lib/config/options.js';
import { readEnvironment } from '../../lib/config/resolve.js';
import { Core } from '../../lib/core/core.js';
import { coreOptions } from '../../lib/node/lifecycle/core-options.js';
import { Node } from '../../lib/node/node.js';
import { ROOT } from '../architecture/sources.js';
import { call, post } from '../node/running.js';

export const ARCHIVES = join(ROOT, 'test/compat/data');
/** A key with `while: 'connected'`, whose user was still there. Its channel is in no set, because a node removes the key. */
export const BOUND = { channel: 'bound', key: 'online', user: 'ann' };

/** A message of `GET /v1/history`, without the fields that depend on the reader or repeat others. */
export type ExpectedMessage = Readonly<Record<string, unknown>>;
const STORED_FIELDS = [
  'id',
  'data',
  'time',
  'encoding',
  'end',
  'user',
  'key',
  'while',
  'replaces',
  'edited',
  'version',
];

/** What the nodes of one set said before they stopped. */
export interface StoredSet {
  readonly ids: readonly string[];
  readonly channels: readonly { readonly name: string; readonly messages: readonly ExpectedMessage[] }[];
  /** Positions that readers may have kept, and how many messages follow each. */
  readonly resume: readonly { readonly channel: string; readonly position: string; readonly rest: number }[];
  /** Channels that have ended. */
  readonly refuses: readonly string[];
  /** The values of each channel that has had keys. Releases before 1.0.0-rc.2 have neither this field nor the next. */
  readonly states?: Readonly<Record<string, unknown>>;
  /** Messages that store nothing when they are published again, with the error that they get, if any. */
  readonly repeats?: readonly { readonly message: object; readonly code?: string }[];
  /** The ids of the messages that wait in each group. Releases before 1.0.0-rc.3 have neither this field nor the next. */
  readonly groups?: Readonly<Record<string, readonly string[]>>;
  readonly revoked?: readonly { readonly kind: string; readonly subject: string; readonly channel: string }[];
  /** The settings of the groups that have their own. Releases before 1.0.0-rc.5 do not have this field. */
  readonly retries?: Readonly<Record<string, { readonly attempts: number; readonly backoff: number }>>;
}

export interface StoredData {
  readonly madeBy: string;
  readonly createdAt: number;
  readonly sets: Readonly<Record<string, StoredSet>>;
  readonly backup?: string;
}

export interface Unpacked extends StoredData {
  readonly folder: string;
}

export async function emptyFolder(t: ExecutionContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'halod-compat-'));
  t.teardown(() => rm(folder, { recursive: true, force: true }));
  return folder;
}

export async function unpack(t: ExecutionContext, archive: string): Promise<Unpacked> {
  const folder = await emptyFolder(t);
  await promisify(execFile)('tar', ['-xzf', archive, '-C', folder]);
  return { folder, ...(JSON.parse(await readFile(join(folder, 'expected.json'), 'utf8')) as StoredData) };
}

/** Starts a node without secrets. By its clock the data is an hour old, so nothing has expired, whenever the test runs. */
export async function openStored(
  t: ExecutionContext,
  { createdAt, folder }: Unpacked,
  options: GivenOptions,
): Promise<Node> {
  const wallNow = (): number => Math.floor(createdAt + 3_600_000 + performance.now());
  const { apiKey, tokenSecret, ...config } = await readEnvironment({ HALOD_CONFIG: join(folder, 'config.json') });
  const node = new Node(
    // the stored preset tolerates shorter stalls than a busy machine has
    completeOptions({ ...config, preset: 'lan', port: 0, ...options }),
    (complete, identity, url, ports) => new Core(coreOptions(complete, identity, url), { ...ports, wallNow }),
  );
  t.teardown(() => node.close({ drain: false }));
  await node.start();
  return node;
}

/** Reads page by page. `positions` are those of the messages. */
export async function readChannel(node: { readonly url: string }, channel: string, after = 'start') {
  const all: ExpectedMessage[] = [];
  let gap = false;
  for (let position = after, pages = 0; pages < 20; pages++) {
    const { body } = await call(node, `/v1/history/${encodeURIComponent(channel)}?limit=700&after=${position}`);
    gap ||= body.gap;
    all.push(...body.messages);
    if (body.messages.length === 0) break;
    position = body.position;
  }
  const messages = all.map((m) =>
    Object.fromEntries(STORED_FIELDS.flatMap((key) => (key in m ? [[key, m[key]]] : []))),
  );
  return { messages, positions: all.map((message) => message['position'] as string), gap };
}

export async function readState(node: { readonly url: string }, channel: string): Promise<unknown> {
  const { state, base64 = [] } = (await call(node, `/v1/state/${channel}`)).body;
  return { state, base64 };
}

export async function assertHolds(
  t: ExecutionContext,
  node: { readonly url: string },
  set: StoredSet,
  { hasGaps = false } = {},
): Promise<void> {
  t.true(set.channels.length > 0 && set.resume.length > 0);
  for (const { message, code } of set.repeats ?? [])
    t.is((await post(node, '/v1/publish', message)).body.error?.code, code, JSON.stringify(message));
  for (const [channel, state] of Object.entries(set.states ?? {}))
    t.deepEqual(await readState(node, channel), state, channel);
  await Promise.all(
    set.channels.map(async ({ name, messages }) => {
      // as text, because `deepEqual` needs seconds for thousands of objects
      t.is(JSON.stringify((await readChannel(node, name)).messages), JSON.stringify(messages), name);
    }),
  );
  for (const { channel, position, rest } of set.resume) {
    const { messages, gap } = await readChannel(node, channel, position);
    const wanted = set.channels.find(({ name }) => name === channel)!.messages.slice(-rest);
    t.is(gap, hasGaps, channel);
    t.is(JSON.stringify(messages), JSON.stringify(wanted), `${channel} after ${position}`);
  }
  for (const channel of set.refuses)
    t.like(await post(node, '/v1/publish', { channel, data: 'too late' }), { body: { error: { code: 'ended' } } });
  for (const [name, ids] of Object.entries(set.groups ?? {})) t.deepEqual(await waitingIn(node, name), ids, name);
  for (const [name, retries] of Object.entries(set.retries ?? {}))
    t.like((await call(node, `/v1/groups/${name}`)).body, retries, name);
}

/** Takes a batch of the group, and returns it undone. */
async function waitingIn(node: { readonly url: string }, group: string): Promise<unknown> {
  const { body } = await post(node, `/v1/groups/${group}/next`, {});
  await post(node, `/v1/groups/${group}/ack`, { receipt: body.receipt, done: [] });
  return body.messages?.map(({ id }: { id: string }) => id) ?? body;
}

export function assertRevoked(t: ExecutionContext, { core }: Node, { revoked }: StoredSet): void {
  if (revoked === undefined) return;
  const inForce = core.revocations.all.map(({ kind, subject, channel }) => ({ kind, subject, channel }));
  const byKind = (a: { kind: string }, b: { kind: string }): number => a.kind.localeCompare(b.kind);
  t.deepEqual(inForce.sort(byKind), revoked.toSorted(byKind));
}

/** A checksum for each file of a directory, by name. */
export async function checksumsOf(directory: string): Promise<Record<string, string>> {
  const sums: Record<string, string> = {};
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    const bytes = entry.isFile() ? await readFile(join(directory, entry.name)) : '';
    sums[entry.name] = createHash('sha256').update(bytes).digest('hex');
  }
  return sums;
}

export async function historyFilesOf(directory: string): Promise<string[]> {
  return (await readdir(directory)).filter((name) => name.startsWith('history-')).sort();
}
