/** What must hold after a deploy. Each check returns its faults. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { ANSWER, type DeployLoad, LAST_TEXT, ROOMS, type RoomFollower } from './load.js';
import { type LoopbackPlatform, PATIENCE_MS } from './platform.js';

const HALOD = fileURLToPath(new URL('../../lib/cli/main.js', import.meta.url));
const EXAMPLES_MAX = 3;
const RETRY_MS = 250;
const TROUBLE =
  /^halod_(members\{state="(failed|suspect)"\}|members_lost|internal_errors_total|group_lost_total\S*) [1-9].*/gm;

interface Batch {
  readonly receipt?: string;
  readonly messages: readonly { readonly channel: string; readonly data: { readonly text: string } }[];
  readonly gaps?: readonly { readonly reason: string }[];
}

function faultOf(what: string, cases: readonly string[]): string[] {
  return cases.length === 0 ? [] : [`${what}: ${cases.length} (${cases.slice(0, EXAMPLES_MAX).join('; ')})`];
}

function missing(wanted: readonly string[], found: Iterable<string>): string[] {
  const present = new Set(found);
  return wanted.filter((each) => !present.has(each));
}

/** Repeats a check until it finds no fault, or time is up. */
async function eventually(check: () => Promise<string[]> | string[]): Promise<string[]> {
  for (const deadline = performance.now() + PATIENCE_MS; ; await pause(RETRY_MS)) {
    const faults = await Promise.resolve(check()).catch((error: Error) => [error.message]);
    if (faults.length === 0 || performance.now() > deadline) return faults;
  }
}

export function checkHealth(platform: LoopbackPlatform): Promise<string[]> {
  return eventually(async () => {
    const signs: string[] = [];
    for (const instance of platform.serving) {
      await platform.call('GET', '/readyz', undefined, instance);
      const metrics = await platform.call<string>('GET', '/metrics', undefined, instance);
      const alive = Number(/^halod_members\{state="alive"\} (\d+)/m.exec(metrics)?.[1]);
      if (alive !== platform.serving.length) signs.push(`${instance.host} sees ${alive} live nodes`);
      signs.push(...(metrics.match(TROUBLE) ?? []));
    }
    return faultOf('signs of an unhealthy cluster', signs);
  });
}

export async function checkBackup({ folder, serving, apiKey }: LoopbackPlatform): Promise<string[]> {
  const args = [HALOD, 'backup', join(folder, 'backup'), '--node', `${serving[0]!.url}/halod`];
  return promisify(execFile)(process.execPath, args, { env: { HALOD_API_KEY: apiKey }, timeout: PATIENCE_MS }).then(
    () => [],
    ({ stderr }) => [`the backup has failed: ${stderr.trim()}`],
  );
}

export async function checkKeys(platform: LoopbackPlatform, { acked }: DeployLoad): Promise<string[]> {
  const found: string[] = [];
  for (const channel of acked.doc)
    found.push((await platform.call<{ state: { title: string } }>('GET', `/v1/state/${channel}`)).state.title);
  return faultOf('lost keys', missing(acked.doc, found));
}

export async function checkMessages(platform: LoopbackPlatform, load: DeployLoad): Promise<string[]> {
  await load.sayLast();
  // the history is a reader that no gap excuses
  const history: RoomFollower = { name: 'history', texts: new Map(), gaps: [] };
  for (const room of ROOMS) {
    const { messages } = await platform.call<Batch>('GET', `/v1/history/${room}?limit=1000`);
    history.texts.set(
      room,
      messages.map(({ data }) => data.text),
    );
  }
  const stuck = await eventually(() =>
    load.readers.flatMap(({ name, texts }) =>
      faultOf(
        `${name}: stuck rooms`,
        ROOMS.filter((room) => !texts.get(room)!.includes(LAST_TEXT)),
      ),
    ),
  );
  return [...stuck, ...[history, ...load.readers].flatMap((reader) => checkReader(reader, load.rooms))];
}

export function checkReader({ name, texts, gaps }: RoomFollower, acked: ReadonlyMap<string, string[]>): string[] {
  const [lost, repeated, disordered]: [string[], string[], string[]] = [[], [], []];
  for (const [room, wanted] of acked) {
    const got = [...new Set(texts.get(room))];
    if (!gaps.some(({ channel }) => !channel || channel === room))
      lost.push(...missing(wanted, got).map((text) => `${text} in ${room}`));
    if (got.length < texts.get(room)!.length) repeated.push(room);
    // a publish that has failed may be stored at any time
    const order = got.map((text) => wanted.indexOf(text)).filter((index) => index >= 0);
    if (order.some((index, i) => i > 0 && index < order[i - 1]!)) disordered.push(room);
  }
  return [
    ...faultOf(`${name}: lost messages`, lost),
    ...faultOf(`${name}: rooms with duplicates`, repeated),
    ...faultOf(`${name}: rooms out of order`, disordered),
  ];
}

export function checkJobs(platform: LoopbackPlatform, { acked, doneJobs, otherGaps }: DeployLoad): Promise<string[]> {
  const mails: string[] = [];
  return eventually(async () => {
    if (missing(acked.mail, mails).length > 0) {
      const {
        messages,
        gaps = [],
        receipt,
      } = await platform.call<Batch>('POST', '/v1/groups/mail/next', { limit: 1000, wait: 1 });
      mails.push(...messages.map(({ channel }) => channel));
      otherGaps.push(...gaps.map(({ reason }) => `worker ${reason}`));
      if (receipt) await platform.call('POST', '/v1/groups/mail/ack', { receipt });
    }
    return [
      ...faultOf('lost waiting jobs', missing(acked.mail, mails)),
      ...faultOf('lost running jobs', missing(acked.job, doneJobs)),
    ];
  });
}

/** Without notice a stream may fail, and one that has no text may have died before the nodes heard of it. */
export async function checkStreams({ answers }: DeployLoad, hasNotice: boolean): Promise<string[]> {
  const where = (isFaulty: (answer: (typeof answers)[number]) => boolean): string[] =>
    answers.filter(isFaulty).map(({ channel, text, end = 'open' }) => `${channel} "${text}" ${end}`);
  return [
    ...(await eventually(() =>
      faultOf(
        'endless streams',
        where(({ end, text }) => !end && (hasNotice || text !== '')),
      ),
    )),
    ...faultOf(
      'wrong streams',
      where(({ end, text }) => (end === 'done' ? text !== ANSWER : !ANSWER.startsWith(text))),
    ),
    ...faultOf(
      'failed streams',
      where(({ end = 'done' }) => hasNotice && end !== 'done'),
    ),
  ];
}

export function gapsOf({ readers, otherGaps }: DeployLoad): string[] {
  const ofReaders = readers.flatMap(({ name, gaps }) => gaps.map(({ reason }) => `${name} ${reason}`));
  return [...ofReaders, ...otherGaps];
}

/** Without notice, only the readers of single rooms are promised to get no gap. */
export function checkUndisturbed(load: DeployLoad, hasNotice: boolean): string[] {
  const gaps = gapsOf(load).filter((gap) => hasNotice || !/^(pattern|worker|stream) /.test(gap));
  return [...faultOf('gaps', gaps), ...faultOf('failed publishes', hasNotice ? load.failedPublishes : [])];
}
