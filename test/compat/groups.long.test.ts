/** A release stops in the middle of its groups' work, and this one continues from its directory and from its backup. */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import type { createNode } from '../../lib/index.js';
import { run } from '../cli/running.js';
import { call, post, startNode } from '../node/running.js';
import { testWithHistory } from './history.js';
import { LAST_RELEASE, loadRelease, RELEASES, type Release } from './releases.js';
import { emptyFolder } from './stored.js';

/** More than the releases kept track of one by one. */
const DEPTH = 4_500;
const JSON_TYPE = { 'content-type': 'application/json' };

interface Batch {
  readonly messages: { readonly data: unknown }[];
  readonly attempts?: number[];
  readonly gaps?: unknown[];
  readonly receipt: string;
}

/** The calls about one group, which reads the channels `NAME:*`. */
function groupAt(node: { readonly url: string }, name: string) {
  const path = `/v1/groups/${name}`;
  const next = async (fields = {}): Promise<Batch> => (await post(node, `${path}/next`, { wait: 0, ...fields })).body;
  const ack = ({ receipt }: Batch, fields = {}) => post(node, `${path}/ack`, { receipt, ...fields });
  return {
    next,
    ack,
    put: (settings = {}) =>
      call(node, path, {
        method: 'PUT',
        headers: JSON_TYPE,
        body: JSON.stringify({ match: `${name}:*`, ...settings }),
      }),
    info: async () => (await call(node, path)).body,
    retry: async () => (await post(node, `${path}/retry`, {})).body,
    add: (data: unknown, channel = data) => post(node, '/v1/publish', { channel: `${name}:${channel}`, data }),
    /** Each job, with its attempt if that is not the first. */
    async workOff(): Promise<unknown[]> {
      const jobs: unknown[] = [];
      for (let batch = await next(); batch.messages.length > 0 || batch.gaps; batch = await next({ limit: 1_000 })) {
        const { messages, attempts = [] } = batch;
        jobs.push(...messages.map(({ data }, i) => (attempts[i] === 1 ? data : `${data} ${attempts[i]}`)));
        await ack(batch);
      }
      return jobs;
    },
  };
}

async function storeWith(t: ExecutionContext, release: Release, work: (node: { url: string }) => Promise<void>) {
  const data = await emptyFolder(t);
  const old = await (await loadRelease<{ createNode: typeof createNode }>(release, 'index.js')).createNode({
    port: 0,
    data,
  });
  t.teardown(() => old.close({ drain: false }));
  await work(old);
  const [backup, restored] = [join(await emptyFolder(t), 'backup'), await emptyFolder(t)];
  const hasBackup = release === LAST_RELEASE;
  if (hasBackup) t.like(await run(['backup', backup, '--node', old.url]), { code: 0 });
  if (hasBackup) t.like(await run(['restore', backup, '--data', restored]), { code: 0 });
  await old.close();
  return hasBackup ? [data, restored] : [data];
}

for (const release of RELEASES.filter(({ format }) => format >= 4)) {
  testWithHistory(`a group of ${release.version} keeps its position, its attempts and its leased jobs`, async (t) => {
    const directories = await storeWith(t, release, async (old) => {
      const group = groupAt(old, 'mail');
      await group.add('before the group');
      await group.put({ lease: 1 });
      for (const job of ['failed', 'leased', 'done', 'waiting']) await group.add(job);
      const [failed, , done] = [
        await group.next({ limit: 1 }),
        await group.next({ limit: 1 }),
        await group.next({ limit: 1 }),
      ];
      await group.ack(done);
      await group.ack(failed, { failed: [0] });
    });
    // the lease and the first wait of a retry take a second each, and waits were stored in whole seconds
    await pause(2_000);
    for (const data of directories) {
      const node = await startNode(t, { data });
      const group = groupAt(node, 'mail');
      t.like(await group.info(), { match: 'mail:*', lease: 1, whenFull: 'refuse', lag: 3 });
      t.deepEqual((await group.workOff()).sort(), ['failed 2', 'leased', 'waiting']);
      await node.close();
      t.deepEqual(await groupAt(await startNode(t, { data }), 'mail').workOff(), []);
    }
  });
}

for (const release of RELEASES.filter(({ format }) => format >= 6)) {
  testWithHistory(`groups of ${release.version} keep their waits, dead letters and long backlogs`, async (t) => {
    const directories = await storeWith(t, release, async (old) => {
      const [slow, dead, deep, gone] = ['slow', 'dead', 'deep', 'gone'].map((name) => groupAt(old, name));
      await Promise.all([
        slow!.put({ backoff: 600, whenFull: 'drop' }),
        dead!.put({ attempts: 1 }),
        deep!.put(),
        gone!.put(),
      ]);
      await call(old, '/v1/groups/gone', { method: 'DELETE' });
      await slow!.add('waits');
      await slow!.ack(await slow!.next(), { failed: [0] });
      for (const job of ['retried', 'letter']) {
        await dead!.add(job);
        await dead!.ack(await dead!.next({ limit: 1 }), { failed: [0] });
        await dead!.next({ wait: 0.5 });
      }
      await dead!.retry();
      await dead!.ack(await dead!.next({ limit: 1 }), { failed: [0] });
      for (let i = 0; i < 100 && (await dead!.info()).setAside < 3; i++) await pause(50);
      const jobs = Array.from({ length: DEPTH }, (_, data) => ({ channel: 'deep:a', data }));
      for (let from = 0; from < DEPTH; from += 500)
        t.like(await post(old, '/v1/publish', { messages: jobs.slice(from, from + 500) }), { status: 200 });
      await deep!.add('other');
      const first = await deep!.next({ limit: 10 });
      await deep!.ack(await deep!.next({ wait: 10 }));
      await deep!.ack(first);
    });
    for (const data of directories) {
      const node = await startNode(t, { data });
      const [slow, dead, deep] = ['slow', 'dead', 'deep'].map((name) => groupAt(node, name));
      t.like((await call(node, '/v1/groups')).body.groups, [
        { name: 'dead', lag: 1, attempts: 1, setAside: 3 },
        { name: 'deep', lag: DEPTH - 10 },
        { name: 'slow', lag: 1, backoff: 600, whenFull: 'drop' },
      ]);
      t.deepEqual(await slow!.workOff(), []);
      t.deepEqual(await dead!.workOff(), ['letter']);
      t.like(await dead!.retry(), { retried: 1 });
      t.deepEqual(await dead!.workOff(), ['retried']);
      t.deepEqual(await deep!.workOff(), [...Array(DEPTH).keys()].slice(10));
    }
  });
}
