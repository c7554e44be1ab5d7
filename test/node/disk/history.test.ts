/** With `--data`, a node starts with the records on disk, and writes the new ones of a turn before it sends anything. */
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { LIMITS } from '../../../lib/base/limits.js';
import { completeOptions } from '../../../lib/config/complete.js';
import { type NodeOptions, OptionError } from '../../../lib/config/options.js';
import { Core } from '../../../lib/core/core.js';
import type { CoreOptions } from '../../../lib/core/host/options.js';
import type { NodePorts } from '../../../lib/core/host/ports.js';
import type { AppendRequest } from '../../../lib/core/log/append.js';
import type { JournalPort, Restored } from '../../../lib/core/log/ports.js';
import { HistoryError } from '../../../lib/node/disk/journal-files.js';
import { coreOptions } from '../../../lib/node/lifecycle/core-options.js';
import { Node } from '../../../lib/node/node.js';
import { call, post, TestSocket, until, within } from '../running.js';

async function makeDirectory(t: ExecutionContext): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'halod-history-'));
  t.teardown(() => rm(path, { recursive: true, force: true }));
  return path;
}

/** A core that writes the id of each published message to the journal. */
class RecordingCore extends Core {
  readonly journal: JournalPort | undefined;
  /** Tells the node that a later generation is running. */
  readonly reportSuperseded: NodePorts['onSuperseded'];
  readonly restored: string[] = [];
  /** If set, the next turn ends with a write that fails. */
  failsToWrite = false;
  /** If set, that write happens in `publish` instead of at the end of the turn, and this core catches its error. */
  catchesErrors = false;
  #waiting: string[] = [];

  constructor(options: CoreOptions, { journal, ...ports }: NodePorts) {
    super(options, ports);
    this.journal = journal;
    this.reportSuperseded = ports.onSuperseded;
  }

  override restore(records: Iterable<Uint8Array>): Restored {
    for (const record of records) this.restored.push(Buffer.from(record).toString());
    return { messages: this.restored.length, channels: 1, bytes: 0, damaged: 0 };
  }

  override publish(request: AppendRequest, now: number): void {
    super.publish(request, now);
    if (this.failsToWrite && this.catchesErrors) this.#fail();
    else this.#waiting.push(request.explicitId);
  }

  override flush(now: number): void {
    if (this.failsToWrite && !this.catchesErrors) this.#fail();
    for (const id of this.#waiting.splice(0)) this.journal?.append(Buffer.from(id));
    super.flush(now);
  }

  #fail(): void {
    try {
      this.journal?.append(new Uint8Array(LIMITS.diskRecordBytesMax + 1));
    } catch (error) {
      if (!this.catchesErrors) throw error;
    }
  }
}

function create(t: ExecutionContext, options: Partial<NodeOptions>, makeCore = RecordingCore): Node {
  const node = new Node(completeOptions({ port: 0, ...options }), (complete, identity, url, ports) => {
    return new makeCore(coreOptions(complete, identity, url), ports);
  });
  node.on('warning', () => undefined);
  t.teardown(() => node.close({ drain: false }));
  return node;
}

async function start(t: ExecutionContext, options: Partial<NodeOptions>): Promise<{ node: Node; core: RecordingCore }> {
  const node = create(t, options);
  await node.start();
  return { node, core: node.core as RecordingCore };
}

test('after a restart, the core first gets the records that the node wrote', async (t) => {
  const data = await makeDirectory(t);
  const first = await start(t, { data });
  t.deepEqual(first.node.restored, { messages: 0, channels: 1, bytes: 0, damaged: 0 });
  for (const id of ['a', 'b'])
    t.is((await post(first.node, '/v1/publish', { channel: 'room', data: 1, id })).status, 200);
  await first.node.close();
  const second = await start(t, { data });
  t.deepEqual(second.core.restored, ['a', 'b']);
  t.is(second.node.restored?.messages, 2);
  await second.node.close();
  t.deepEqual((await readdir(data)).sort(), [
    'generation',
    'history-000001.log',
    'identity.key',
    'last-held',
    'manifest',
    'members',
    'reserve',
    'retention.json',
  ]);
});

test('a node that starts over with a higher generation keeps its history', async (t) => {
  const { node, core } = await start(t, { data: await makeDirectory(t) });
  await post(node, '/v1/publish', { channel: 'room', data: 1, id: 'a' });
  core.reportSuperseded(core.generation + 1_000);
  await until(() => node.core !== core && node.state === 'serving', 'the node to start over');
  t.deepEqual((node.core as RecordingCore).restored, ['a']);
  t.is((await post(node, '/v1/publish', { channel: 'room', data: 2, id: 'b' })).status, 200);
});

test('history stays in memory without --data, even with --key-file', async (t) => {
  const keyFile = join(await makeDirectory(t), 'node.key');
  for (const options of [{}, { keyFile }]) {
    const { node, core } = await start(t, options);
    t.is(core.journal, undefined);
    t.is(node.restored, null);
  }
});

async function stopsWithoutSending(
  t: ExecutionContext,
  { catchesErrors }: Pick<RecordingCore, 'catchesErrors'>,
): Promise<void> {
  const { node, core } = await start(t, { data: await makeDirectory(t) });
  core.catchesErrors = catchesErrors;
  const failed = new Promise<Error>((resolve) => node.once('failed', resolve));
  const closed = new Promise<void>((resolve) => node.once('closed', resolve));
  const reader = await new TestSocket(t, `${node.url}/v1/ws?channel=room`).opened();
  await reader.waitFor('subscribed');
  t.is((await post(node, '/v1/publish', { channel: 'room', data: 'kept' })).status, 200);
  await reader.waitFor('message');
  core.failsToWrite = true;
  // with `catchesErrors` only publishes fail, so a ping would be answered
  if (!catchesErrors) reader.send({ type: 'ping' });
  await t.throwsAsync(post(node, '/v1/publish', { channel: 'room', data: 'lost' }));
  t.regex(
    (await within(failed, 'the end of the node')).message,
    new RegExp(`^could not write history to .*: a record of ${LIMITS.diskRecordBytesMax + 1} bytes`),
  );
  await within(closed, 'the end of the node');
  t.is(node.state, 'left');
  await reader.waitForClose();
  t.is(reader.of('message').length, 1);
  t.is(reader.of('pong').length, 0, 'not even an answer that needs no disk');
}

test('if the records of a turn cannot be written, nothing of that turn is sent, and the node stops with the reason', (t) => {
  return stopsWithoutSending(t, { catchesErrors: false });
});

test('if a part of the node catches the error of a failed write, nothing is sent either', (t) => {
  return stopsWithoutSending(t, { catchesErrors: true });
});

test('a node stops if its files are removed', async (t) => {
  const data = await makeDirectory(t);
  const { node } = await start(t, { data });
  const failed = new Promise<Error>((resolve) => node.once('failed', resolve));
  // the node may be writing one of its small files
  await rm(data, { recursive: true, maxRetries: 5 });
  await post(node, '/v1/publish', { channel: 'room', data: 1 });
  t.regex((await within(failed, 'the end of the node')).message, /the file was removed/);
});

test('a node that cannot write its history does not start', async (t) => {
  const node = create(
    t,
    { data: await makeDirectory(t) },
    class extends RecordingCore {
      override start(): void {
        throw new HistoryError('the file', 'the disk is full');
      }
    },
  );
  const error = await t.throwsAsync(within(node.start(), 'the start to fail'), { instanceOf: HistoryError });
  t.is(error.code, 'history-failed');
  await t.throwsAsync(call(node, '/livez'));
});

test('a node refuses history of another cluster, or with another number of slots', async (t) => {
  const data = await makeDirectory(t);
  const { node } = await start(t, { data });
  await node.close();
  await t.throwsAsync(create(t, { data, cluster: 'chat' }).start(), { instanceOf: OptionError, message: /"chat"/ });
  await t.throwsAsync(create(t, { data, slots: 64 }).start(), { instanceOf: OptionError, message: /--slots 64/ });
});

test('metrics show how much is written and how large the files are', async (t) => {
  const { node } = await start(t, { data: await makeDirectory(t) });
  await post(node, '/v1/publish', { channel: 'room', data: 1, id: 'x'.repeat(100) });
  const value = (text: string, name: string): number => Number(new RegExp(`^${name} (\\S+)$`, 'm').exec(text)?.[1]);
  const { body } = await call(node, '/metrics');
  t.true(value(body, 'halod_disk_written_bytes_total') > 100);
  t.is(value(body, 'halod_disk_bytes'), value(body, 'halod_disk_written_bytes_total'));
  await until(() => node.stats.diskSyncMs > 0, 'the disk to confirm');
});
