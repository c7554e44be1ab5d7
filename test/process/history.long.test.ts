/**
 * History on disk with real processes. After all nodes were killed and restarted, each has every acknowledged message
 * exactly once and in order, and readers resume from their positions.
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { freePort } from '../../bench/harness/servers.js';
import { until, viewOf } from '../../bench/torture/harness/cluster.js';
import { TortureNode } from '../../bench/torture/harness/node-process.js';
import { testWithBash } from '../needs.js';
import { PATIENCE_MS } from './started.js';

const CHANNEL = 'room';

interface Message {
  readonly id: string;
  readonly data: unknown;
  readonly position: string;
}

/** A node that can be restarted with the same address and data directory. */
class RestartableNode {
  readonly name: string;
  readonly #data: string;
  readonly #options: readonly string[];
  #process: TortureNode | null = null;
  #port = 0;

  constructor(t: ExecutionContext, name: string, directory: string, options: readonly string[]) {
    this.name = name;
    this.#data = join(directory, name);
    this.#options = ['--slots', '64', ...options];
    t.teardown(() => this.#process?.kill());
  }

  get process(): TortureNode {
    return this.#process!;
  }

  get url(): string {
    return this.process.url;
  }

  /** Resolves once the node serves. `prefix`: goes before its command. */
  async start(seeds: readonly RestartableNode[] = [], prefix: readonly string[] = []): Promise<void> {
    // with port 0, another test could get the port while the node is down
    this.#port ||= await freePort();
    const options = [
      '--insecure',
      '--host',
      '127.0.0.1',
      '--port',
      `${this.#port}`,
      '--data',
      this.#data,
      ...this.#options,
    ];
    const seedOptions = seeds.filter((seed) => seed !== this).flatMap(({ url }) => ['--seed', url]);
    this.#process = await TortureNode.start({ place: { name: this.name, prefix, options }, options: seedOptions });
  }

  async publish(id: string): Promise<boolean> {
    try {
      const response = await fetch(`${this.url}/v1/publish`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ channel: CHANNEL, data: id, id }),
        signal: AbortSignal.timeout(PATIENCE_MS),
      });
      return response.ok;
    } catch {
      return false;
    }
  }

  async history(after = 'start'): Promise<{ messages: Message[]; gap: boolean }> {
    const response = await fetch(`${this.url}/v1/history/${CHANNEL}?limit=1000&after=${encodeURIComponent(after)}`);
    return (await response.json()) as { messages: Message[]; gap: boolean };
  }

  /** Subscribes at a position and returns the data of the next `count` messages, with `gap` in place of a gap. */
  async stream(after: string, count: number): Promise<unknown[]> {
    const abort = new AbortController();
    const timer = setTimeout(() => abort.abort(), PATIENCE_MS);
    const received: unknown[] = [];
    const url = `${this.url}/v1/subscribe?channel=${CHANNEL}&relay=1&after=${encodeURIComponent(after)}`;
    const response = await fetch(url, { headers: { accept: 'application/x-ndjson' }, signal: abort.signal });
    let rest = '';
    try {
      for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
        const lines = (rest + chunk).split('\n');
        rest = lines.pop()!;
        for (const line of lines.filter((each) => each !== '')) {
          const { type, data } = JSON.parse(line) as { type?: string; data?: unknown };
          // only messages have no type
          if (type === undefined) received.push(data);
          else if (type === 'gap') received.push('gap');
        }
        if (received.length >= count) return received;
      }
      return received;
    } finally {
      clearTimeout(timer);
      abort.abort();
    }
  }
}

async function temporaryDirectory(t: ExecutionContext): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'halod-history-'));
  t.teardown(() => rm(path, { recursive: true, force: true }));
  return path;
}

function idsOf({ messages }: { readonly messages: readonly Message[] }): string[] {
  return messages.map(({ id }) => id);
}

test.serial('a node that is killed right after an acknowledgement has all messages after a restart', async (t) => {
  const node = new RestartableNode(t, 'n1', await temporaryDirectory(t), []);
  await node.start();
  const ids = Array.from({ length: 200 }, (_, i) => `m${i}`);
  for (const id of ids) t.true(await node.publish(id), id);
  const before = await node.history();
  // the position of a reader that has the first half
  const { position } = before.messages[99]!;
  await node.process.kill();
  await node.start();
  t.true(await node.publish(ids[17]!), 'a retry succeeds, but is not stored again');
  const after = await node.history();
  t.deepEqual(idsOf(after), ids);
  t.false(after.gap);
  t.true(await node.publish('next'));
  const missed = [...ids.slice(100), 'next'];
  t.deepEqual(await node.stream(position, missed.length), missed);
  const rest = await node.history(position);
  t.deepEqual(idsOf(rest), missed);
  t.false(rest.gap);
  await node.process.kill();
  await node.start();
  t.deepEqual(idsOf(await node.history()), [...ids, 'next'], 'after a second restart');
});

/** Waits until all nodes see each other as alive and use one table. */
async function untilAgreed(nodes: readonly RestartableNode[]): Promise<void> {
  await until('all nodes agree', PATIENCE_MS, async () => {
    const views = await Promise.all(nodes.map(({ url }) => viewOf(url)));
    const isComplete = views.every(
      (view) => view?.nodes.filter(({ state }) => state === 'alive').length === nodes.length,
    );
    return isComplete && new Set(views.map((view) => view?.iteration)).size === 1 ? true : undefined;
  });
}

async function answers(url: string): Promise<true | undefined> {
  return fetch(`${url}/livez`).then(
    () => true,
    () => undefined,
  );
}

/** Waits until all nodes have the same history, with all `wanted` ids, and returns its ids. */
async function sameEverywhere(nodes: readonly RestartableNode[], wanted: ReadonlySet<string>): Promise<string[]> {
  let histories: string[][] = [];
  return until(
    'all nodes have every acknowledged message',
    PATIENCE_MS,
    async () => {
      histories = (await Promise.all(nodes.map((node) => node.history()))).map(idsOf);
      const isSame = new Set(histories.map((ids) => ids.join())).size === 1;
      return isSame && [...wanted].every((id) => histories[0]!.includes(id)) ? histories[0] : undefined;
    },
    () => histories.map((ids) => `${ids.length}, without ${[...wanted].filter((id) => !ids.includes(id))}`).join('; '),
  );
}

test.serial('three nodes that are killed together under load restart with all acknowledged messages', async (t) => {
  const path = await temporaryDirectory(t);
  const nodes = ['n1', 'n2', 'n3'].map((name) => new RestartableNode(t, name, path, []));
  for (const [i, node] of nodes.entries()) await node.start(nodes.slice(0, i));
  await untilAgreed(nodes);
  const acknowledged = new Set<string>();
  let areKilled = false;
  const publishing = nodes.map(async (node) => {
    for (let i = 0; !areKilled; i++) {
      const id = `${node.name}-${i}`;
      if (await node.publish(id)) acknowledged.add(id);
    }
  });
  await until('messages to be acknowledged', PATIENCE_MS, () => (acknowledged.size >= 150 ? true : undefined));
  const { messages } = await nodes[0]!.history();
  const middle = Math.floor(messages.length / 2);
  // the position of a reader that has the messages up to the middle one
  const { position } = messages[middle]!;
  for (const { process } of nodes) process.signal('SIGKILL');
  areKilled = true;
  await Promise.all([...publishing, ...nodes.map(({ process }) => process.exited)]);
  // all at once, in a different order than before
  await Promise.all([nodes[2]!, nodes[0]!, nodes[1]!].map((node) => node.start(nodes)));
  await untilAgreed(nodes);
  const ids = await sameEverywhere(nodes, acknowledged);
  t.is(new Set(ids).size, ids.length, 'each message is stored once');
  for (const node of nodes) {
    const prefix = `${node.name}-`;
    const numbers = ids.filter((id) => id.startsWith(prefix)).map((id) => Number(id.slice(prefix.length)));
    t.deepEqual(
      numbers,
      [...numbers].sort((a, b) => a - b),
      'in the order in which they were published',
    );
  }
  const read = new Set(idsOf({ messages: messages.slice(0, middle + 1) }));
  const missed = ids.filter((id) => !read.has(id)).sort();
  for (const node of nodes) t.deepEqual((await node.stream(position, missed.length)).sort(), missed, node.name);
  for (const node of nodes) t.true(await node.publish(`again-${node.name}`));
});

test.serial('after all nodes were killed, they can restart one by one, the first seed last', async (t) => {
  const path = await temporaryDirectory(t);
  const nodes = ['n1', 'n2', 'n3'].map((name) => new RestartableNode(t, name, path, []));
  for (const [i, node] of nodes.entries()) await node.start(nodes.slice(0, i));
  await untilAgreed(nodes);
  const ids = Array.from({ length: 60 }, (_, i) => `m${i}`);
  for (const [i, id] of ids.entries()) t.true(await nodes[i % 3]!.publish(id), id);
  for (const { process } of nodes) process.signal('SIGKILL');
  await Promise.all(nodes.map(({ process }) => process.exited));
  // not awaited one by one, because the first node serves only once a second one runs
  const starts: Promise<void>[] = [];
  for (const i of [2, 1, 0]) {
    const { url } = nodes[i]!;
    starts.push(nodes[i]!.start(nodes.slice(0, i)));
    await until('the process answers', PATIENCE_MS, () => answers(url));
  }
  await Promise.all(starts);
  await untilAgreed(nodes);
  t.deepEqual((await sameEverywhere(nodes, new Set(ids))).sort(), [...ids].sort());
});

testWithBash(
  'a node whose disk is full exits with 1, and has all acknowledged messages once there is space',
  async (t) => {
    const node = new RestartableNode(t, 'n1', await temporaryDirectory(t), []);
    // no file may exceed 32 kB, so writing soon fails as on a full disk
    await node.start([], ['bash', '-c', 'ulimit -f 32; exec "$0" "$@"']);
    const acknowledged: string[] = [];
    while (node.process.isLive && acknowledged.length < 5_000) {
      const id = `m${acknowledged.length}`;
      if (!(await node.publish(id))) break;
      acknowledged.push(id);
    }
    t.is(await node.process.exited, 1, node.process.log.join('\n'));
    t.true(node.process.log.some((line) => line.includes('"code":"history-failed"') && line.includes('EFBIG')));
    t.true(acknowledged.length > 100, `${acknowledged.length} acknowledged`);
    await node.start();
    const ids = idsOf(await node.history());
    // the last message, which got no answer, may be stored too
    t.deepEqual(ids.slice(0, acknowledged.length), acknowledged);
    t.true(ids.length <= acknowledged.length + 1);
  },
);
