/** The table of all HTTP calls, for the router and `/v1/openapi.json`. call-texts.ts says what each call does. */
import {
  ANYTHING,
  CHANNEL_FIGURES,
  COUNT,
  DELETED,
  described,
  FAILURE,
  FLAG,
  GAPS,
  GROUP,
  GROUP_READS,
  GROUP_WAITS,
  INCIDENT,
  LEASE,
  list,
  MEMBER,
  MESSAGE,
  MISSING_NODES,
  NEXT_PAGE,
  NODE,
  NODE_ADDRESS,
  NUMBER,
  OUTGOING,
  OUTGOING_TO_MANY,
  object,
  POLLED,
  QUERY,
  type QueryName,
  REVOKED,
  REVOKED_FIELDS,
  SAMPLE,
  type Schema,
  STATES,
  STORED,
  SUBSCRIPTIONS,
  TEXT,
  WHEN_FULL,
} from './schemas.js';

/** The schema of a JSON body, or the media types of any other. */
export type BodySpec = Schema | { readonly media: readonly string[] };

export interface CallSpec {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  readonly path: string;
  readonly query?: readonly QueryName[];
  /** `channel` in the query is not a list, and is required unless the call also takes `match`. */
  readonly hasOneChannel?: true;
  /** Optional request headers, each with its description. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: BodySpec;
  /** The HTTP status of success; 200 if absent. */
  readonly status?: 101 | 202;
  readonly answer: BodySpec;
  /** Only served at the admin port, if there is one. */
  readonly operator?: true;
  /** The call refuses a query parameter that it would ignore, because its caller may expect that to narrow it. */
  readonly destroys?: true;
}

/** Calls under /v1/ accept these too. */
export const COMMON_QUERY: readonly QueryName[] = ['user', 'token', 'relay', 'age', 'halod', 'from'];
const LIKE_FILTERS: readonly QueryName[] = ['user', 'age', 'from'];

/** All query parameters of a call under /v1/. */
export function queryOf({ query = [], destroys }: CallSpec): QueryName[] {
  return [...query, ...COMMON_QUERY.filter((name) => !(destroys && LIKE_FILTERS.includes(name)))];
}

const BINARY = { media: ['application/octet-stream'] } as const;
const STREAM = { media: ['text/event-stream', 'application/x-ndjson'] };

const CALLS_BY_PATH = {
  publish: {
    method: 'POST',
    path: '/v1/publish',
    query: ['author'],
    body: { anyOf: [OUTGOING, object({ messages: list(OUTGOING) }), OUTGOING_TO_MANY] },
    answer: { anyOf: [STORED, object({ results: list({ anyOf: [STORED, FAILURE] }) })] },
  },
  subscribe: {
    method: 'GET',
    path: '/v1/subscribe',
    query: ['channel', 'match', 'after', 'last', 'moves', 'pongs', 'presence', 'subscriptions'],
    answer: STREAM,
  },
  poll: {
    method: 'GET',
    path: '/v1/poll',
    query: ['channel', 'match', 'after', 'last', 'wait', 'presence', 'subscriptions'],
    answer: object({ ...POLLED, position: described(TEXT, 'The `after` for the next poll') }),
  },
  subscribeByBody: {
    method: 'POST',
    path: '/v1/subscribe',
    query: ['moves', 'pongs', 'subscriptions'],
    body: object({ channels: SUBSCRIPTIONS }),
    answer: STREAM,
  },
  pollByBody: {
    method: 'POST',
    path: '/v1/poll',
    query: ['subscriptions'],
    body: object({ channels: SUBSCRIPTIONS, 'waitMs?': described(COUNT, 'The milliseconds to wait for a message') }),
    answer: object({
      ...POLLED,
      positions: described(
        list(object({ channel: TEXT, position: TEXT })),
        'The `after` of each channel for the next poll',
      ),
    }),
  },
  history: {
    method: 'GET',
    path: '/v1/history/{channel}',
    query: ['after', 'last', 'before', 'limit', 'writer'],
    answer: object({
      messages: described(list(MESSAGE), 'The oldest message comes first'),
      position: described(TEXT, 'The `after` for the next newer page'),
      gap: described(FLAG, 'Whether some of the requested messages are gone'),
      'deleted?': described(
        list(object({ id: { type: ['string', 'null'] }, 'user?': TEXT, position: TEXT })),
        'With `after`, the deletions up to `position`',
      ),
      'edited?': described(list(MESSAGE), 'With `after`, the edits up to `position`'),
      'hasWriter?': described(FLAG, 'With `writer`, whether the writer of a stream is sending heartbeats'),
      'more?': described(FLAG, 'Another page of the state follows'),
      'gaps?': described(GAPS, 'With `match`, the channels in which messages are missing'),
      'accessChangedAt?': described(COUNT, 'With `match`, when the user was last kicked or refreshed'),
    }),
  },
  state: {
    method: 'GET',
    path: '/v1/state/{channel}',
    answer: object({
      state: described({ type: 'object', additionalProperties: ANYTHING }, 'The value of each key'),
      'base64?': described(list(TEXT), 'The keys whose values are bytes'),
      position: TEXT,
      gap: described(FLAG, 'Values may be missing, because the nodes that stored them are gone'),
    }),
  },
  putWriter: {
    method: 'PUT',
    path: '/v1/writer',
    query: ['channel'],
    hasOneChannel: true,
    answer: object({}),
  },
  deleteWriter: {
    method: 'DELETE',
    path: '/v1/writer',
    query: ['channel'],
    hasOneChannel: true,
    answer: object({}),
  },
  deleteHistory: {
    method: 'DELETE',
    path: '/v1/history/{channel}',
    destroys: true,
    answer: DELETED,
  },
  deleteMessage: {
    method: 'DELETE',
    path: '/v1/history/{channel}/{id}',
    query: ['as'],
    destroys: true,
    answer: DELETED,
  },
  presence: {
    method: 'GET',
    path: '/v1/presence/{channel}',
    answer: object({
      users: described(list(TEXT), 'The names of up to 1,000 users'),
      count: described(COUNT, 'The number of all users'),
      members: list(MEMBER),
      anonymous: described(COUNT, 'The number of readers without a user'),
    }),
  },
  locate: {
    method: 'GET',
    path: '/v1/locate/{channel}',
    answer: object({
      channel: TEXT,
      slot: described(COUNT, 'The hash bucket of the channel'),
      iteration: described(TEXT, 'A digest of the table of owners'),
      owner: NODE_ADDRESS,
      copies: list(NODE_ADDRESS),
    }),
  },
  user: {
    method: 'GET',
    path: '/v1/user',
    answer: object({ user: described(TEXT, 'Empty for an anonymous client') }),
  },
  cluster: {
    method: 'GET',
    path: '/v1/cluster',
    answer: object({
      cluster: described(TEXT, 'The name of the cluster'),
      iteration: described(TEXT, 'A digest of the table of owners'),
      slots: COUNT,
      copies: described(COUNT, 'The replication factor'),
      acks: described(COUNT, 'The number of nodes that store a message before it is acknowledged'),
      self: described(TEXT, 'The id of the node that answers'),
      moveRate: described(COUNT, 'The clients per second that may move to this node'),
      historyBytes: described(COUNT, "The size of this node's history"),
      nodes: list(NODE),
      owners: described(list({ type: 'integer' }), 'For each slot, the index of its owner in `nodes`, or -1'),
      wanted: described(
        object({
          nodes: COUNT,
          why: TEXT,
          load: described(
            object({ nodes: COUNT, why: TEXT }),
            'What the load alone needs, even if that is fewer than `copies`',
          ),
          moves: described(NUMBER, 'The share of clients that the change would move'),
        }),
        'How many nodes the cluster needs, and why',
      ),
    }),
  },
  sources: {
    method: 'GET',
    path: '/v1/sources',
    answer: object({
      sources: list(
        object({
          name: TEXT,
          node: TEXT,
          state: described(TEXT, '`starting`, `running`, `retrying` or `waiting`'),
          lag: { type: ['integer', 'null'], description: 'Entries that are not published yet' },
          error: { type: ['string', 'null'] },
          skipped: described(COUNT, 'Entries that could not become messages'),
          losses: described(COUNT, 'How often the source had dropped entries that were not read'),
        }),
      ),
    }),
  },
  groups: {
    method: 'GET',
    path: '/v1/groups',
    answer: object({ groups: list(GROUP) }),
  },
  putGroup: {
    method: 'PUT',
    path: '/v1/groups/{name}',
    body: object({
      ...GROUP_READS,
      'lease?': LEASE,
      'whenFull?': WHEN_FULL,
      ...GROUP_WAITS,
      'lookback?': described(
        NUMBER,
        'If the group has to be created, it begins this many seconds ago, but not before its deletion',
      ),
    }),
    answer: GROUP,
  },
  groupInfo: { method: 'GET', path: '/v1/groups/{name}', answer: GROUP },
  nextOfGroup: {
    method: 'POST',
    path: '/v1/groups/{name}/next',
    body: object({
      'limit?': QUERY.limit,
      'wait?': described(NUMBER, QUERY.wait.description),
      'id?': described(TEXT, 'A repeated call with the same id gets the same batch'),
      'concurrency?': described(COUNT, 'The maximum number of channels in the batch'),
      'lease?': LEASE,
      ...GROUP_READS,
    }),
    answer: object({
      messages: list(MESSAGE),
      'attempts?': described(list(COUNT), 'The number of the attempt for each message, from 1'),
      'gaps?': described(
        list(object({ channel: { type: ['string', 'null'] }, reason: TEXT })),
        'Messages that are gone; a `channel` of `null` means any channel',
      ),
      receipt: described(TEXT, 'Identifies the batch in `renew` and `ack`'),
      lease: LEASE,
    }),
  },
  renewOfGroup: {
    method: 'POST',
    path: '/v1/groups/{name}/renew',
    body: object({
      receipt: described(TEXT, 'The `receipt` from `next`'),
      'done?': described(list(COUNT), 'The indexes of the finished messages'),
      'failed?': described(list(COUNT), 'The indexes of the failed messages'),
      'returned?': described(list(COUNT), 'The indexes of the messages to give back'),
    }),
    answer: object({ lease: LEASE }),
  },
  ackOfGroup: {
    method: 'POST',
    path: '/v1/groups/{name}/ack',
    body: object({
      receipt: described(TEXT, 'The `receipt` from `next`'),
      'done?': described(list(COUNT), 'The indexes of the finished messages; by default all that have not failed'),
      'failed?': described(list(COUNT), 'The indexes of the failed messages'),
    }),
    answer: object({}),
  },
  retryOfGroup: {
    method: 'POST',
    path: '/v1/groups/{name}/retry',
    body: object({ 'after?': described(TEXT, 'The `next` of the previous page') }),
    answer: object({
      retried: described(COUNT, 'The number of dead letters that are jobs again'),
      skipped: described(
        COUNT,
        "The number of dead letters that stay, because they hold no job of the group's channels",
      ),
      next: NEXT_PAGE,
    }),
  },
  deleteGroup: {
    method: 'DELETE',
    path: '/v1/groups/{name}',
    destroys: true,
    answer: object({ name: TEXT }),
  },
  channels: {
    method: 'GET',
    path: '/v1/channels',
    query: ['match', 'sort', 'limit', 'after'],
    answer: object({
      channels: list(object(CHANNEL_FIGURES)),
      total: described(COUNT, 'The number of all channels that match'),
      next: NEXT_PAGE,
      missing: MISSING_NODES,
    }),
    operator: true,
  },
  channelInfo: {
    method: 'GET',
    path: '/v1/channels/{channel}',
    query: ['channel'],
    answer: object({
      ...CHANNEL_FIGURES,
      users: described(list(TEXT), 'Up to 100 of the users who read it'),
      lastPublished: described(
        { type: ['integer', 'null'] },
        'The time of its newest message, in milliseconds since 1970',
      ),
      retention: { anyOf: [object({ messages: COUNT, bytes: COUNT, ageMs: COUNT, keys: COUNT }), { type: 'null' }] },
      holders: described(list(NODE_ADDRESS), 'The nodes that store it, with the owner first'),
      missing: MISSING_NODES,
    }),
    operator: true,
  },
  users: {
    method: 'GET',
    path: '/v1/users',
    query: ['match', 'sort', 'limit', 'after'],
    answer: object({
      users: list(
        object({ user: TEXT, connections: COUNT, backlog: described(COUNT, 'The bytes that wait for the user') }),
      ),
      anonymous: described(COUNT, 'The number of connections without a user'),
      problems: list(INCIDENT),
      next: NEXT_PAGE,
      missing: MISSING_NODES,
    }),
    operator: true,
  },
  userInfo: {
    method: 'GET',
    path: '/v1/users/{user}',
    answer: object({
      user: TEXT,
      connections: list(object({ node: TEXT, transport: TEXT, ageMs: COUNT, channels: list(TEXT), backlog: COUNT })),
      refusals: list(INCIDENT),
      gaps: list(INCIDENT),
      disconnects: list(INCIDENT),
      missing: MISSING_NODES,
    }),
    operator: true,
  },
  why: {
    method: 'GET',
    path: '/v1/why',
    query: ['channel'],
    hasOneChannel: true,
    answer: object({
      user: TEXT,
      channel: TEXT,
      reason: described(TEXT, 'The answer as a word, such as `not-subscribed`'),
      message: described(TEXT, 'The answer as a sentence'),
      missing: MISSING_NODES,
    }),
    operator: true,
  },
  trends: {
    method: 'GET',
    path: '/v1/trends',
    query: ['since'],
    answer: object({
      nodes: list(object({ node: TEXT, samples: list(SAMPLE) })),
      marks: described(
        list(object({ time: COUNT, node: TEXT, change: TEXT })),
        'The nodes that have joined, drained or failed',
      ),
      missing: MISSING_NODES,
    }),
    operator: true,
  },
  backup: {
    method: 'GET',
    path: '/v1/backup',
    headers: {
      'Halod-Backup-Id': 'Requests from one address with the same id share an audit log entry for ten minutes',
    },
    answer: BINARY,
  },
  drain: {
    method: 'POST',
    path: '/v1/drain',
    headers: { 'Halod-Wait': '`1` to keep the response open until the node has stopped' },
    status: 202,
    answer: object({ draining: FLAG, id: TEXT }),
    operator: true,
  },
  forget: {
    method: 'POST',
    path: '/v1/forget',
    body: object({ nodes: described(list(TEXT), 'The ids of failed nodes') }),
    answer: object({ forgotten: list(TEXT) }),
    operator: true,
  },
  disconnect: {
    method: 'POST',
    path: '/v1/disconnect',
    destroys: true,
    body: object({ user: TEXT }),
    answer: REVOKED,
    operator: true,
  },
  kick: {
    method: 'POST',
    path: '/v1/kick',
    destroys: true,
    body: object({
      user: TEXT,
      channel: TEXT,
      'for?': {
        type: ['number', 'string'],
        description: 'Bans the user for this many seconds, or for a time such as `10m`; 0 lifts a ban',
      },
    }),
    answer: REVOKED,
    operator: true,
  },
  revoke: {
    method: 'POST',
    path: '/v1/revoke',
    destroys: true,
    body: object({
      'id?': described(TEXT, 'The `jti` of one token'),
      'user?': described(TEXT, 'The user whose tokens to revoke'),
      'before?': described(
        { type: ['number', 'string'] },
        'Seconds or milliseconds since 1970, or a date in ISO 8601; by default now',
      ),
    }),
    answer: object({
      ...REVOKED_FIELDS,
      'before?': described(TEXT, 'The time that the node understood, in ISO 8601'),
    }),
    operator: true,
  },
  refresh: {
    method: 'POST',
    path: '/v1/refresh',
    body: object({ user: TEXT }),
    answer: REVOKED,
    operator: true,
  },
  reauthenticate: {
    method: 'POST',
    path: '/v1/reauthenticate',
    body: object({ user: TEXT }),
    answer: REVOKED,
    operator: true,
  },
  socket: {
    method: 'GET',
    path: '/v1/socket/{name}',
    query: ['node'],
    status: 101,
    answer: { media: [] },
  },
  socketPacket: {
    method: 'POST',
    path: '/v1/socket/{name}',
    query: ['node'],
    body: BINARY,
    answer: BINARY,
  },
  openapi: {
    method: 'GET',
    path: '/v1/openapi.json',
    answer: object({
      openapi: TEXT,
      info: ANYTHING,
      servers: ANYTHING,
      security: ANYTHING,
      paths: ANYTHING,
      components: ANYTHING,
    }),
  },
  live: { method: 'GET', path: '/livez', answer: object({ live: FLAG }) },
  ready: {
    method: 'GET',
    path: '/readyz',
    answer: object({ ready: FLAG }),
  },
  metrics: {
    method: 'GET',
    path: '/metrics',
    answer: { media: ['text/plain'] },
    operator: true,
  },
} as const satisfies Record<string, CallSpec>;

/** The same call with its channel and id in the query, because a URL cannot have `.` or `..` in its path. */
function byQuery(spec: CallSpec, ...more: QueryName[]): CallSpec {
  return {
    ...spec,
    path: spec.path.replace(/\/\{.*/, ''),
    query: ['channel', ...more, ...(spec.query ?? [])],
    hasOneChannel: true,
  };
}

export const CALLS = {
  ...CALLS_BY_PATH,
  historyByQuery: byQuery(CALLS_BY_PATH.history, 'match', 'wait'),
  deleteByQuery: byQuery(CALLS_BY_PATH.deleteHistory, 'id', 'as'),
  stateByQuery: { ...byQuery(CALLS_BY_PATH.state, 'match'), answer: { anyOf: [CALLS_BY_PATH.state.answer, STATES] } },
  presenceByQuery: byQuery(CALLS_BY_PATH.presence),
  locateByQuery: byQuery(CALLS_BY_PATH.locate),
} as const;
export type CallName = keyof typeof CALLS;
