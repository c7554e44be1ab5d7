/**
 * The same worker for the group `work`, in each language. A message's data is a `TestJob`. The worker says `NAME#ATTEMPT` when a handler
 * begins, `NAME aborted` when it is told to stop, and the code of each error.
 */
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import type { HalodError } from '../../../../lib/base/errors.js';
import { publisher, type WorkContext } from '../../../../lib/client/index.js';
import { python } from '../../../examples/python.js';
import { post } from '../../running.js';

/** `fails` and `waitsFor`, which is a file, only concern the first attempt. Once aborted, a handler waits for the file `cleansUntil`. */
export interface TestJob {
  readonly name: string;
  readonly fails?: boolean;
  readonly waitsFor?: string;
  readonly cleansUntil?: string;
}

export interface KindOptions {
  readonly concurrency: number;
  readonly lease?: number;
  readonly timeout?: number;
  readonly attempts?: number;
  readonly backoff?: number;
  readonly delay?: number;
}

export type WorkerKind = (t: ExecutionContext, urls: string[], options: KindOptions) => unknown[];

export const JOBS = { match: 'job:*' };

async function handle(
  job: TestJob,
  { attempt, signal }: WorkContext,
  said: unknown[],
  ended: AbortSignal,
): Promise<void> {
  said.push(`${job.name}#${attempt}`);
  if (attempt > 1) return;
  if (job.fails) throw new Error('no database');
  while (job.waitsFor && !existsSync(job.waitsFor) && !signal.aborted && !ended.aborted) await pause(10);
  if (signal.aborted) said.push(`${job.name} aborted`);
  while (job.cleansUntil && !existsSync(job.cleansUntil) && !ended.aborted) await pause(10);
}

export const inTypeScript: WorkerKind = (t, urls, options) => {
  const [said, app, end] = [[] as unknown[], publisher(urls), new AbortController()];
  const onError = (error: Error) => said.push((error as HalodError).code ?? 'thrown');
  app.consume<TestJob>('work', JOBS, ({ data }, context) => handle(data, context, said, end.signal), {
    ...options,
    onError,
  });
  t.teardown(() => {
    end.abort();
    return app.close();
  });
  return said;
};

const PYTHON = `
import asyncio, os
def say(value): os.write(1, (json.dumps(value) + "\\n").encode())
def begin(job, context):
    say(f"{job['name']}#{context.attempt}")
    if context.attempt == 1 and job.get("fails"): raise ValueError("no database")
    return lambda: context.attempt == 1 and not os.path.exists(job.get("waitsFor", "/"))
def is_cleaning(job): return not os.path.exists(job.get("cleansUntil", "/"))
def plain(message, context):
    must_wait = begin(message["data"], context)
    while must_wait():
        if context.signal.wait(0.01):
            say(message["data"]["name"] + " aborted")
            while is_cleaning(message["data"]): time.sleep(0.01)
            return
async def awaiting(message, context):
    must_wait = begin(message["data"], context)
    try:
        while must_wait(): await asyncio.sleep(0.01)
    except asyncio.CancelledError:
        say(message["data"]["name"] + " aborted")
        while is_cleaning(message["data"]): await asyncio.sleep(0.01)
options = dict(match="job:*", on_error=lambda error, _: say(getattr(error, "code", "thrown")))
`;

/** `call` may use the handlers `plain` and `awaiting`, and `options`. */
export function inPython(call: string): WorkerKind {
  return (t, urls, options) =>
    python(t, urls, `${PYTHON}options.update(${JSON.stringify(options)})\nsay(raised(lambda: ${call}).code)`).said;
}

/** What docs/http.md asks of a worker that has only HTTP: each of its loops takes one message at a time. */
export const overHttp: WorkerKind = (t, urls, { concurrency, lease = 8, timeout = 600 }) => {
  const [said, end] = [[] as unknown[], new AbortController()];
  t.teardown(() => end.abort());
  let failures = 0;
  const call = async (action: string, fields: object) => {
    while (!end.signal.aborted) {
      const asked = post({ url: urls[failures % urls.length]! }, `/v1/groups/work/${action}`, fields);
      const reply = await Promise.race([asked.catch(() => pause(50)), pause(3_000, undefined, { ref: false })]);
      if (reply && (reply.status === 200 || reply.body.error?.retry === false)) return reply.body;
      failures++;
    }
    return { error: { code: 'aborted' } };
  };
  const work = async (job: TestJob, attempt: number, receipt: string): Promise<void> => {
    const abort = new AbortController();
    const timers = [
      setTimeout(() => abort.abort('lease-lost'), 1_000 * lease),
      setTimeout(() => abort.abort('timeout'), 1_000 * timeout),
    ];
    const renew = async () =>
      (await call('renew', { receipt })).error ? abort.abort('lease-lost') : timers[0]!.refresh();
    timers.push(setInterval(renew, 250 * lease));
    await handle(job, { attempt, signal: abort.signal }, said, end.signal).catch(() => abort.abort('thrown'));
    for (const timer of timers) clearTimeout(timer);
    if (abort.signal.aborted) said.push(abort.signal.reason);
    await call('ack', { receipt, failed: abort.signal.aborted ? [0] : [] });
  };
  const loop = async (): Promise<unknown> => {
    for (let id = randomUUID(); ;) {
      const { error, messages, attempts, receipt } = await call('next', { id, limit: 1, wait: 1, lease, ...JOBS });
      if (error && error.code !== 'not-found') return said.push(error.code);
      if (!messages?.length) continue;
      await work(messages[0].data, attempts[0], receipt);
      id = randomUUID();
    }
  };
  for (let i = 0; i < concurrency; i++) void loop();
  return said;
};
