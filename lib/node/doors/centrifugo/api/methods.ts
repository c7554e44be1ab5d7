/** The methods of the server API, except `batch`, and `publish`, which command-queue.ts handles. Each resolves with its result as JSON. */

import { HalodError } from '../../../../wire/errors.js';
import { LIMITS } from '../../../../wire/limits.js';
import { checkName } from '../../../../wire/names.js';
import { deleteMessages } from '../../../app/publish.js';
import { readPresence, survey } from '../../../core-queries.js';
import { toJson } from '../publication.js';
import { keepsHistory, presenceOf, presenceStatsOf, queryHistory } from '../queries.js';
import { disconnect, unsubscribe } from './connections.js';
import { notAvailable, type Params } from './params.js';
import { broadcast, type Caller } from './publishing.js';

type ApiMethod = (params: Params, caller: Caller) => Promise<string> | string;

const LEFT_OUT = [
  ...['subscribe', 'refresh', 'rpc', 'shared_poll_publish'],
  ...['map_publish', 'map_remove', 'map_read_state', 'map_read_stream', 'map_stats', 'map_clear'],
];

export const METHODS: ReadonlyMap<string, ApiMethod> = new Map<string, ApiMethod>([
  ['broadcast', broadcast],
  ['history', history],
  ['history_remove', removeHistory],
  [
    'presence',
    async (params, { context }) => toJson({ presence: presenceOf(await readPresence(context, params.channel())) }),
  ],
  [
    'presence_stats',
    async (params, { context }) => toJson(presenceStatsOf(await readPresence(context, params.channel()))),
  ],
  ['disconnect', disconnect],
  ['unsubscribe', unsubscribe],
  ['channels', channels],
  ['info', info],
  ...LEFT_OUT.map((name) => [name, () => Promise.reject(notAvailable(name))] as const),
]);

export function isMethod(name: string): boolean {
  return name === 'publish' || METHODS.has(name);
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
  await deleteMessages(context, channel, null, socket);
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
    num_clients: Math.max(0, connections),
  }));
  return JSON.stringify({ nodes });
}
