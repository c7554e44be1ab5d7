/** Answers one question of an operator for the whole cluster: asks all nodes, and adds up what they say. */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { SurveyReports } from '../../../core/clients/surveys.js';
import {
  CHANNEL_SORTS,
  type ChannelInfo,
  type ChannelList,
  type ChannelListOptions,
  type Explanation,
  type ListOptions,
  type Trends,
  USER_SORTS,
  type UserIncident,
  type UserInfo,
  type UserList,
  type UserListOptions,
} from '../../../wire/client/inspection.js';
import type { NodeId } from '../../../wire/ids.js';
import { checkChannel, checkName } from '../../../wire/names.js';
import { EVENTS_PER_USER } from '../../access/logs/user-log.js';
import { type CoreAccess, query } from '../../process/core-queries.js';
import { READERS_NAMED_MAX } from './local-channels.js';
import { newest, PROBLEMS_MAX } from './local-users.js';
import type { AnswerOf, ArgumentOf, Topic } from './questions.js';
import { byRank, type Ranked, type RankQuestion } from './ranking.js';
import type { Trend } from './trend.js';
import { explain } from './why.js';

const ROWS_DEFAULT = 100;
export const ROWS_MAX = 1_000;
/**
 * These figures are sums over all nodes, so a name may rank low on each node and high in total. Each node therefore
 * returns its top `ROWS_MAX`, however few rows the caller wants.
 */
const SUMMED = ['readers', 'connections', 'backlog'];

export interface InspectorContext extends CoreAccess {
  readonly trend: Trend;
}

/** Each method throws a HalodError if an argument is not valid, or the node is starting. */
export class Inspector {
  readonly #context: InspectorContext;
  readonly #missing = new Map<NodeId, 'silent' | 'not-upgraded'>();

  constructor(context: InspectorContext) {
    this.#context = context;
  }

  async channels(options: ChannelListOptions): Promise<ChannelList> {
    const { question, limit } = readOptions(options, CHANNEL_SORTS);
    const ranks = await this.#ask('rankChannels', question);
    const names = topNames(ranks, question);
    const { rows, next } = pageOf(await this.#ask('channelFigures', names), 'channel', question, limit);
    return { channels: rows, total: sum(ranks, 'total'), next, ...this.#missingNodes };
  }

  async channel(channel: string): Promise<ChannelInfo> {
    checkChannel(channel);
    const answers = await this.#ask('channel', channel);
    // only the channel's owner reports these two
    const { lastPublished = null, retention = null } = answers.find((answer) => answer.retention !== null) ?? {};
    const { owner, copies } = this.#context.core.locate(channel);
    return {
      channel,
      readers: sum(answers, 'readers'),
      rate: sum(answers, 'rate'),
      messages: sum(answers, 'messages'),
      bytes: sum(answers, 'bytes'),
      keys: sum(answers, 'keys'),
      users: [...new Set(answers.flatMap(({ users }) => users))].sort().slice(0, READERS_NAMED_MAX),
      lastPublished,
      retention,
      holders: [owner, ...copies],
      ...this.#missingNodes,
    };
  }

  async users(options: UserListOptions): Promise<UserList> {
    const { question, limit } = readOptions(options, USER_SORTS);
    const ranks = await this.#ask('rankUsers', question);
    const names = topNames(ranks, question);
    const { rows, next } = pageOf(await this.#ask('userFigures', names), 'user', question, limit);
    const problems = ranks.flatMap((rank) => rank.problems);
    const anonymous = sum(ranks, 'anonymous');
    const users = rows.filter(({ connections }) => connections > 0);
    return { users, anonymous, problems: newest(problems, PROBLEMS_MAX), next, ...this.#missingNodes };
  }

  async user(user: string): Promise<UserInfo> {
    const { connections, events } = await this.#user(user, /* channel */ '');
    const latest = (type: UserIncident['type']): UserIncident[] =>
      events.filter((event) => event.type === type).slice(0, EVENTS_PER_USER);
    return {
      user,
      connections: connections.map(
        ({ isSubscribed, pattern, isCatchingUp, refusal, subscription, ...connection }) => connection,
      ),
      refusals: latest('refusal'),
      gaps: latest('gap'),
      disconnects: latest('disconnect'),
      ...this.#missingNodes,
    };
  }

  async why(user: string, channel: string): Promise<Explanation> {
    checkChannel(channel);
    const [ofUser, info] = await Promise.all([this.#user(user, channel), this.channel(channel)]);
    const isUnused = info.lastPublished === null && info.rate === 0;
    const [similar] = isUnused ? (await this.#ask('similarChannel', channel)).flat().sort(byRank) : [];
    const facts = { user, ...ofUser, channel: info, similar: similar?.[0], now: Date.now(), ...this.#missingNodes };
    return { user, channel, ...explain(facts), ...this.#missingNodes };
  }

  async trends(afterTime: number): Promise<Trends> {
    return { nodes: await this.#ask('trend', afterTime), marks: this.#context.trend.marks, ...this.#missingNodes };
  }

  async #user(user: string, channel: string): Promise<AnswerOf<'user'>> {
    checkName(user, LIMITS.userBytesMax, 'bad-request', 'a user name');
    const answers = await this.#ask('user', { user, channel });
    const events = answers.flatMap((answer) => answer.events);
    return { connections: answers.flatMap((answer) => answer.connections), events: newest(events, events.length) };
  }

  get #missingNodes(): Pick<Trends, 'missing'> {
    return { missing: [...this.#missing].map(([node, why]) => ({ node, why })) };
  }

  /** Does not wait again for a node that is already missing. */
  async #ask<T extends Topic>(topic: T, argument: ArgumentOf<T>): Promise<AnswerOf<T>[]> {
    const [question, skipped] = [JSON.stringify([topic, argument]), [...this.#missing.keys()]];
    const { reports, missing } = await query<SurveyReports>(this.#context, (core, answer, now) =>
      core.inspect(question, skipped, answer, now),
    );
    for (const [node, why] of missing) this.#missing.set(node, why);
    return reports.map((report) => JSON.parse(report) as AnswerOf<T>);
  }
}

/** @throws HalodError `bad-request` */
function readOptions(options: ListOptions<string>, sorts: readonly string[]) {
  const { match = '*', sort = 'name', limit = ROWS_DEFAULT, after = '' } = options;
  checkName(match, LIMITS.channelBytesMax, 'bad-request', 'match');
  if (!sorts.includes(sort)) throw new HalodError('bad-request', `sort must be one of ${sorts.join(', ')}`);
  if (!Number.isInteger(limit) || limit < 1) throw new HalodError('bad-request', 'limit must be a whole number from 1');
  if (after !== '') checkName(after, LIMITS.channelBytesMax, 'bad-request', 'after');
  if (after !== '' && sort !== 'name') throw new HalodError('bad-request', 'after is only for the order by name');
  const rows = Math.min(limit, ROWS_MAX);
  // one more shows whether there is a next page
  return { question: { match, sort, after, count: SUMMED.includes(sort) ? ROWS_MAX : rows + 1 }, limit: rows };
}

/**
 * The top names over all nodes. Their figures need a second round, because a name that is missing from one node's top
 * may still have a share there.
 */
function topNames(ranks: readonly { readonly first: readonly Ranked[] }[], { count }: RankQuestion): string[] {
  const sums = new Map<string, number>();
  for (const { first: top } of ranks) for (const [name, value] of top) sums.set(name, value + (sums.get(name) ?? 0));
  return [...sums]
    .sort(byRank)
    .slice(0, count)
    .map(([name]) => name);
}

/** Adds up the nodes' rows for each name, and returns the top rows. All fields except `nameField` are numbers. */
function pageOf<Row extends object>(shares: Row[][], nameField: keyof Row, { sort }: RankQuestion, limit: number) {
  const sums = new Map<string, Record<string, number>>();
  for (const share of shares.flat()) {
    const known = sums.get(share[nameField] as string);
    if (known === undefined) sums.set(share[nameField] as string, share as Record<string, number>);
    else for (const [field, value] of Object.entries(share)) if (field !== nameField) known[field]! += value as number;
  }
  const ranked = [...sums].map(([name, row]): Ranked => [name, row[sort] ?? 0]).sort(byRank);
  const rows = ranked.slice(0, limit).map(([name]) => sums.get(name) as Row);
  return { rows, next: sort === 'name' && ranked.length > limit ? ranked[limit - 1]![0] : null };
}

function sum<Field extends string>(answers: readonly Record<Field, number>[], field: Field): number {
  return answers.reduce((total, answer) => total + answer[field], 0);
}
