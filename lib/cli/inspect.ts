/** `halod channels`, `halod users` and `halod why`: what goes on inside the whole cluster. */

import { formatAge, formatSize } from '../base/units.js';
import { exactJson } from '../client/long-numbers.js';
import {
  CHANNEL_SORTS,
  type ChannelInfo,
  type ChannelList,
  type ClusterWide,
  type Explanation,
  USER_SORTS,
  type UserIncident,
  type UserInfo,
  type UserList,
} from '../wire/client/inspection.js';
import type { WireMessage } from '../wire/messages.js';
import { checkArgument } from './arguments.js';
import { type CommandError, UsageError } from './failure.js';
import {
  type ColumnTitle,
  colour,
  countOf,
  escaped,
  formatCount,
  formatTable,
  note,
  noteColour,
  printLine,
  rightAligned,
} from './output.js';
import { type CommonOptions, getExact } from './request.js';

export interface ListFlags extends CommonOptions {
  readonly match?: string;
  readonly sort?: string;
  readonly limit?: number;
  readonly after?: string;
}

/** `halod channels CHANNEL` shows this many of the newest messages and of the first keys. */
const MESSAGES_SHOWN = 10;
const KEYS_SHOWN = 20;
const DATA_LENGTH_MAX = 100;

export async function runChannels(channel: string | undefined, flags: ListFlags): Promise<void> {
  if (channel !== undefined) return showChannel(channel, flags);
  return show(await get<ChannelList>(flags, 'channels', listQuery(flags, CHANNEL_SORTS)), flags, (list) => {
    const rows = list.channels.map(({ channel, readers, rate, messages, bytes, keys }) => {
      return [channel, ...[readers, rate, messages].map(formatCount), formatSize(bytes), formatCount(keys)];
    });
    printTable(['channel', ...rightAligned('readers', 'per second', 'messages', 'bytes', 'keys')], rows);
    note(`${formatCount(rows.length)} of ${countOf(list.total, 'channel')}${nextPageHint(list)}`);
  });
}

/** A limited API key that only allows `inspect` sees the figures of a channel, but not its content. */
function emptyIfForbidden(error: CommandError): { messages: WireMessage[]; state: Record<string, unknown> } {
  if (error.code !== 'forbidden') throw error;
  note(escaped(error.message));
  return { messages: [], state: {} };
}

async function showChannel(channel: string, flags: ListFlags): Promise<void> {
  checkArgument('channel', channel);
  const info = await get<ChannelInfo>(flags, 'channels/', { channel });
  // Both calls would wait for an unreachable owner. The counts are 0 in that case, so the calls are skipped.
  const [{ messages }, { state }] = await Promise.all([
    info.messages > 0
      ? get<{ messages: WireMessage[] }>(flags, 'history', { channel, last: MESSAGES_SHOWN }).catch(emptyIfForbidden)
      : { messages: [] },
    info.keys > 0
      ? get<{ state: Record<string, unknown> }>(flags, 'state', { channel }).catch(emptyIfForbidden)
      : { state: {} },
  ]);
  return show({ ...info, state, latest: messages }, flags, ({ retention, users, holders }) => {
    const limits = retention && [
      countOf(retention.messages, 'message'),
      formatSize(retention.bytes),
      formatAge(retention.ageMs),
      countOf(retention.keys, 'key'),
    ];
    const facts = {
      readers: formatCount(info.readers) + (users.length > 0 ? `: ${users.join(', ')}` : ''),
      rate: `${info.rate} per second`,
      holds: `${countOf(info.messages, 'message')}, ${countOf(info.keys, 'key')}, ${formatSize(info.bytes)}`,
      retention: limits?.join(', ') ?? 'unknown',
      holders: holders.map(({ id, url }, i) => `${id} ${url}${i === 0 ? ' (owner)' : ''}`).join(', '),
    };
    for (const [name, text] of Object.entries(facts)) printLine(`${colour('dim', name.padEnd(10))} ${escaped(text)}`);
    const values = Object.entries(state).slice(0, KEYS_SHOWN);
    const valueRows = values.map(([key, value]) => [key, shortJson(value)]);
    printTable(['key', 'value'], valueRows, 'State');
    const messageRows = messages.map(({ time, user, data }) => [ago(time), user ?? '-', shortJson(data)]);
    printTable(['when', 'sender', 'data'], messageRows, 'Latest messages');
    if (channel.includes('*')) note('this is one channel with a * in its name; to list by a pattern, use --match');
  });
}

export async function runUsers(user: string | undefined, flags: ListFlags): Promise<void> {
  if (user !== undefined) return showUser(user, flags);
  return show(await get<UserList>(flags, 'users', listQuery(flags, USER_SORTS)), flags, (list) => {
    const rows = list.users.map((each) => [each.user, formatCount(each.connections), formatSize(each.backlog)]);
    printTable(['user', ...rightAligned('connections', 'backlog')], rows);
    const anonymous = countOf(list.anonymous, 'anonymous connection');
    note(`${countOf(rows.length, 'user')}, and ${anonymous}${nextPageHint(list)}`);
    const problems = list.problems.map((event) => [event.user || '-', ...incidentCells(event)]);
    printTable(['user', ...INCIDENT_TITLES], problems, 'Latest problems');
  });
}

async function showUser(user: string, flags: ListFlags): Promise<void> {
  checkArgument('user', user);
  return show(await get<UserInfo>(flags, 'users/', { user }), flags, ({ connections, refusals, gaps, disconnects }) => {
    const rows = connections.map(({ node, transport, ageMs, backlog, channels }) => {
      return [node, transport, formatAge(ageMs), formatSize(backlog), channels.join(', ')];
    });
    printTable(['node', 'transport', ...rightAligned('age', 'backlog'), 'channels'], rows);
    if (rows.length === 0) printLine(`${escaped(user)} is not connected`);
    const events = [...refusals, ...gaps, ...disconnects].sort((a, b) => b.time - a.time);
    printTable(INCIDENT_TITLES, events.map(incidentCells), 'Latest refusals, gaps and disconnects');
  });
}

export async function runWhy(user: string, channel: string, flags: CommonOptions): Promise<void> {
  checkArgument('user', user);
  checkArgument('channel', channel);
  const explanation = await get<Explanation>(flags, 'why', { user, channel });
  show(explanation, flags, ({ message }) => printLine(escaped(message)));
}

function listQuery({ match, sort, limit, after }: ListFlags, sorts: readonly string[]) {
  if (sort !== undefined && !sorts.includes(sort)) throw new UsageError(`--sort must be one of ${sorts.join(', ')}`);
  return { match, sort, limit, after };
}

/** A `route` that ends with a slash is about the one channel or user that the query names. */
function get<T>(flags: CommonOptions, route: string, query: Record<string, unknown>): Promise<T> {
  const given = Object.entries(query).flatMap(([key, value]) => (value === undefined ? [] : [[key, String(value)]]));
  return getExact<T>(flags, `/v1/${route}?${new URLSearchParams(given)}`);
}

function show<T extends ClusterWide>(answer: T, { json }: CommonOptions, print: (answer: T) => void): void {
  if (json) printLine(escaped(exactJson(answer)));
  else print(answer);
  for (const { node, why } of answer.missing) {
    const reason = why === 'silent' ? 'has not answered' : 'runs an earlier release';
    note(noteColour('yellow', `incomplete: node ${escaped(node)} ${reason}`));
  }
}

function printTable(titles: readonly ColumnTitle[], rows: readonly string[][], heading = ''): void {
  if (rows.length === 0) return;
  if (heading !== '') printLine(`\n${colour('bold', heading)}`);
  const cells = rows.map((row) => row.map(escaped));
  for (const line of formatTable(titles, cells)) printLine(line);
}

const INCIDENT_TITLES = ['when', 'what', 'channel', 'why'];

function incidentCells({ time, type, action, count, channel, code, message }: UserIncident): string[] {
  const what = (action === undefined ? type : `${action} refused`) + (count > 1 ? ` ×${formatCount(count)}` : '');
  return [ago(time), what, channel || '-', `${code}: ${message}`];
}

function nextPageHint({ next }: { readonly next: string | null }): string {
  return next === null ? '' : `; for more, add --after ${escaped(JSON.stringify(next))}`;
}

function shortJson(data: unknown): string {
  const json = exactJson(data);
  return json.length > DATA_LENGTH_MAX ? `${json.slice(0, DATA_LENGTH_MAX)}…` : json;
}

function ago(time: number): string {
  return `${formatAge(Date.now() - time)} ago`;
}
