/** The methods of the server API, except `batch`, and who may call them. Each resolves with its result as JSON. */

import { HalodError } from '../../../../../base/errors.js';
import { LIMITS } from '../../../../../base/limits.js';
import { mayPublish, maySubscribe } from '../../../../../core/delivery/grants.js';
import { checkName } from '../../../../../wire/names.js';
import type { Access } from '../../../../access/auth/authenticator.js';
import { type AllowedCallers, API_KEY_ONLY, checkRights, lacksRight } from '../../../../access/auth/callers.js';
import { readPresence, survey } from '../../../../process/core-queries.js';
import { deleteMessages } from '../../../../services/publish.js';
import { toJson } from '../publication.js';
import { keepsHistory, presenceOf, presenceStatsOf, queryHistory } from '../queries.js';
import { disconnect, unsubscribe } from './connections.js';
import { notAvailable, type Params } from './params.js';
import { broadcast, type Caller } from './publishing.js';

interface ApiMethod {
  /** With `publish` or `read`, the right must also cover the channels of the command. */
  readonly allow: AllowedCallers;
  /** Absent for `publish`, which command-queue.ts handles. */
  readonly run?: (params: Params, caller: Caller) => Promise<string> | string;
}

const UNSUPPORTED = [
  ...['subscribe', 'refresh', 'rpc', 'shared_poll_publish'],
  ...['map_publish', 'map_remove', 'map_read_state', 'map_read_stream', 'map_stats', 'map_clear'],
];

export const METHODS: ReadonlyMap<string, ApiMethod> = new Map<string, ApiMethod>([
  ['publish', { allow: ['publish'] }],
  ['broadcast', { allow: ['publish'], run: broadcast }],
  ['history', { allow: ['read'], run: history }],
  ['presence', { allow: ['read'], run: presence }],
  ['presence_stats', { allow: ['read'], run: presenceStats }],
  ['channels', { allow: ['inspect'], run: channels }],
  ['info', { allow: ['metrics', 'inspect'], run: info }],
  ['history_remove', { allow: API_KEY_ONLY, run: removeHistory }],
  ['disconnect', { allow: API_KEY_ONLY, run: disconnect }],
  ['unsubscribe', { allow: API_KEY_ONLY, run: unsubscribe }],
  ...UNSUPPORTED.map((name) => [name, { allow: API_KEY_ONLY, run: () => Promise.reject(notAvailable(name)) }] as const),
]);

/** The callers that may use at least one method. */
export const API_CALLERS: AllowedCallers = [...new Set([...METHODS.values()].flatMap(({ allow }) => allow))];

export function isMethod(name: string): boolean {
  return METHODS.has(name);
}

/** @throws HalodError `forbidden` if the command is outside the rights of a limited key */
export function checkCommand(method: string, params: Params, access: Access): void {
  const allow = METHODS.get(method)?.allow ?? API_KEY_ONLY;
  checkRights(access, allow);
  const [right] = allow;
  if (right !== 'publish' && right !== 'read') return;
  const may = right === 'publish' ? mayPublish : maySubscribe;
  for (const channel of method === 'broadcast' ? params.texts('channels') : [params.text('channel')]) {
    if (!may(access.grants, /* user */ '', channel))
      throw lacksRight(`the right ${right}:${channel.slice(0, LIMITS.channelBytesMax)}`);
  }
}

async function presence(params: Params, { context }: Caller): Promise<string> {
  return toJson({ presence: presenceOf(await readPresence(context, params.channel(), 'app')) });
}

async function presenceStats(params: Params, { context }: Caller): Promise<string> {
  return toJson(presenceStatsOf(await readPresence(context, params.channel(), 'app')));
}

async function history(params: Params, { context }: Caller): Promise<string> {
  const since = params.object('since');
  const request = {
    limit: params.integer('limit'),
    since: since && { offset: since.integer('offset'), epoch: since.text('epoch') },
    reverse: params.flag('reverse'),
  };
  return toJson(await queryHistory(context, params.channel(), request));
}

async function removeHistory(params: Params, { context, socket }: Caller): Promise<string> {
  const channel = params.channel();
  if (!keepsHistory(context, channel)) throw new HalodError('not-acceptable', 'this channel keeps no history');
  const deleted = deleteMessages(context, channel, /* all ids */ null, { connection: socket });
  await context.adminLog.track('delete-history', { channel }, socket, deleted);
  return '{}';
}

async function channels(params: Params, { context }: Caller): Promise<string> {
  const match = params.text('pattern') || '*';
  checkName(match, LIMITS.channelBytesMax, 'bad-request', 'a pattern');
  if (/[?[{\\]/.test(match)) throw notAvailable('wildcards other than *');
  const found = await survey(context, { type: 'list-channels', match });
  return JSON.stringify({
    channels: Object.fromEntries([...found].map(([name, count]) => [name, { num_clients: count }])),
  });
}

function info(_: Params, { context }: Caller): string {
  const live = context.core.cluster().nodes.filter(({ state }) => state !== 'failed' && state !== 'left');
  const nodes = live.map(({ id, url, version, connections }) => ({
    uid: id,
    name: url,
    version,
    // -1 until the node has reported its connections
    num_clients: Math.max(0, connections),
  }));
  return JSON.stringify({ nodes });
}
