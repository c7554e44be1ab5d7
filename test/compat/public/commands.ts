/** The lines of the list that the commands answer with: their arguments and flags, and what they print with `--json`. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createNode } from '../../../lib/index.js';
import { type Running, run, start } from '../../cli/running.js';
import { within } from '../../node/running.js';
import { bound, valueLines } from './list.js';

const START_MS = 90_000;
const SECRET = 'a secret that is long enough';

/** Each is run with `--json` and `--node`. */
const COMMANDS = [
  ['publish', 'room', '1'],
  ['subscribe', 'room', '--after', 'start', '--count', '1'],
  ['delete', 'other', 'id'],
  ['status'],
  ['locate', 'room'],
  ['state', 'room'],
  ['channels'],
  ['channels', 'room'],
  ['groups'],
  ['groups', 'retry', 'jobs'],
  ['users'],
  ['users', 'bob'],
  ['why', 'bob', 'room'],
  ['trace', 'traced', '1'],
  ['plan', '--add', '1'],
  ['disconnect', 'bob'],
  ['kick', 'bob', 'room'],
  ['revoke', '--user', 'bob'],
];

/** Whether a line of the list is one of `commandLines`. */
export function isAboutCommand(line: string): boolean {
  return /^(?:command|json) /.test(line);
}

export async function commandLines(): Promise<string[]> {
  const folder = await mkdtemp(join(tmpdir(), 'halod-public-'));
  const node = start(['start', '--port', '0', '--json']);
  try {
    const ready = await node.line(() => true);
    const dev = printed('dev', await firstLine(start(['dev', '--port', '0', '--json'])));
    return [
      ...printed('start', ready),
      ...dev,
      ...(await jsonLines(JSON.parse(ready).url, folder)),
      ...(await helpLines()),
    ];
  } finally {
    node.kill('SIGKILL');
    await node.ended;
    await rm(folder, { recursive: true });
  }
}

function printed(command: string, stdout: string): string[] {
  return stdout.split('\n').flatMap((line) => (line === '' ? [] : valueLines(`json ${command} `, JSON.parse(line))));
}

/** The first line of a command that goes on until it is stopped. */
async function firstLine(command: Running): Promise<string> {
  try {
    return await within(
      command.line(() => true),
      'the first line',
      START_MS,
    );
  } finally {
    command.kill('SIGTERM');
    await command.ended;
  }
}

async function jsonLines(url: string, folder: string): Promise<string[]> {
  const [node, backup] = [['--node', url], join(folder, 'backup')];
  const ending = [
    ...[...COMMANDS, ['backup', backup]].map((args) => [...args, ...node]),
    ['restore', backup, '--data', join(folder, 'data')],
    ['key', '--api-key', SECRET, '--allow', 'metrics'],
    ['token', '--user', 'bob', '--token-secret', SECRET, '--sub', 'room', '--pub', 'room'],
  ];
  await fetch(`${url}/v1/groups/jobs`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: '{"match":"job:*"}',
  });
  const lines = printed('error', (await run(['locate', '--json'])).stdout);
  for (const args of ending) lines.push(...printed(args[0]!, (await run([...args, '--json'])).stdout));
  for (const args of [
    ['top', ...node],
    ['cluster', '1', '--port', '0'],
  ])
    lines.push(...printed(args[0]!, await firstLine(start([...args, '--json']))));
  // a node that has left can be forgotten like one that has failed
  const former = await createNode({ port: 0, seeds: [url] });
  await former.close();
  lines.push(...printed('forget', (await run(['forget', former.id, '--json', ...node])).stdout));
  return [...lines, ...printed('drain', (await run(['drain', '--no-wait', '--json', ...node])).stdout)];
}

async function helpLines(): Promise<string[]> {
  const { stdout } = await run(['--help']);
  const commands = [
    ...stdout
      .slice(stdout.indexOf('Commands:'))
      .split('\n\n')[0]!
      .matchAll(/^ {2}([a-z]\S*)/gm),
  ];
  const lines = flagLines('command halod', stdout);
  const pages = await Promise.all(commands.map(([, name]) => run(['help', name!])));
  for (const [i, { stdout: page }] of pages.entries()) {
    const subject = `command halod ${commands[i]![1]}`;
    const positions = page.split('\n')[0]!.match(/[<[][A-Z.]+[>\]]/g) ?? [];
    const needed = positions.flatMap((word, position) => (word.startsWith('<') ? [`(${position})`] : []));
    lines.push(bound(subject, 'needs', needed), ...flagLines(subject, page));
    lines.push(...positions.map((_, position) => `${subject} (${position}): exists`));
  }
  return lines;
}

function flagLines(subject: string, page: string): string[] {
  const flags = [...page.matchAll(/^ {2}(?:(-\w), )?(--[\w-]+)( <)?/gm)].flatMap(([, short, long, value]) =>
    [long, short ?? []].flat().map((flag) => `${subject} ${flag}: ${value ? 'takes a value' : 'exists'}`),
  );
  return [...flags, ...Array.from(page.matchAll(/\(.*env:\s+(\w+)/g), ([, name]) => `${subject} $${name}: exists`)];
}
