/**
 * All HTTP calls, for the router and `/v1/openapi.json`. Schemas are JSON Schema. In the arguments of `object`, names that end
 * in `?` are optional. call-texts.ts says what each call does.
 */
import type { ORIGIN_PROOF_PARAMETER } from '../auth/origin-proof.js';

export type Schema = { readonly [keyword: string]: unknown };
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
}

const TEXT: Schema = { type: 'string' };
const COUNT: Schema = { type: 'integer', minimum: 0 };
const FLAG: Schema = { type: 'boolean' };
const ANYTHING: Schema = {};

export const QUERY = {
  channel: { type: 'array', items: TEXT, description: 'A channel to read; repeat the parameter for up to 16 channels' },
  id: described(TEXT, 'The id of a message'),
  after: described(TEXT, '`now`, `start`, or a position after which to resume'),
  last: described(COUNT, 'Starts with this many of the newest messages'),
  before: described(TEXT, 'Returns the newest messages before this position'),
  limit: described(COUNT, 'The maximum number of results; 100 by default, and at most 1,000'),
  wait: described(COUNT, 'The seconds to wait for a message'),
  moves: described(FLAG, 'Whether the client follows `move` events to other nodes'),
  presence: described(
    TEXT,
    '`1` to also receive who reads the channels, or a JSON object with a presence request for each',
  ),
  user: described(TEXT, 'The user, if the node does not require a token'),
  author: described(TEXT, 'Fails with `unauthorized` unless the caller is this user; empty means anonymous'),
  token: described(TEXT, 'A JWT, if the Authorization header cannot be set'),
  match: described(TEXT, 'A pattern in which `*` matches any characters'),
  sort: described(TEXT, '`name` (the default), or the figure whose highest values come first'),
  since: described(COUNT, 'Returns only samples after this time, in milliseconds since 1970'),
  node: described(TEXT, 'The id of the node that holds the socket'),
  relay: described(FLAG, 'Whether this node should serve the request instead of redirecting it'),
  age: described(COUNT, 'Milliseconds since the client first connected'),
  from: described(TEXT, 'Proof that the redirecting node has checked the origin'),
} as const satisfies Record<string, Schema> & Record<typeof ORIGIN_PROOF_PARAMETER, Schema>;
export type QueryName = keyof typeof QUERY;

/** Every call under /v1/ accepts these too. */
export const COMMON_QUERY: readonly QueryName[] = ['user', 'token', 'relay', 'age', 'from'];

function object(fields: Readonly<Record<string, Schema>>): Schema {
  const names = Object.keys(fields);
  const properties = Object.fromEntries(names.map((name) => [name.replace('?', ''), fields[name]]));
  return { type: 'object', properties, required: names.filter((name) => !name.endsWith('?')) };
}

function described(schema: Schema, description: string): Schema & { readonly description: string } {
  return { ...schema, description };
}

function list(items: Schema): Schema {
  return { type: 'array', items };
}

const BINARY = { media: ['application/octet-stream'] } as const;
const END: Schema = { anyOf: [FLAG, { type: 'string', enum: ['error'] }] };
const KEY_OR_EDIT = {
  'key?': described(TEXT, 'The key whose value is `data`; the data `null` removes the key'),
  'while?': { const: 'connected', description: 'Removes the key when its sender no longer reads the channel' },
  'replaces?': described(TEXT, 'The id of the message that this one edits'),
};
const MESSAGE = object({
  id: described(TEXT, 'The id, which is the same each time the message is read'),
  channel: described(TEXT, 'The channel'),
  data: described(ANYTHING, 'The published value'),
  position: described(TEXT, 'Send it as `after` to continue after this message'),
  time: described(COUNT, 'When it was published, in milliseconds since 1970'),
  'user?': described(TEXT, 'The sender, set by the node'),
  'encoding?': { const: 'base64', description: 'Says that `data` is bytes, encoded as base64' },
  'publisher?': described(TEXT, 'The session of a sender that numbers its messages'),
  'seq?': described(COUNT, 'The number of the message in that session'),
  'keep?': described(FLAG, '`false` if the message is not stored'),
  'end?': described(END, 'Marks the last message of the channel'),
  'delete?': described(FLAG, 'Marks a deletion: `data` is the deleted id, or `null` for all earlier messages'),
  'erased?': described(FLAG, 'The message was deleted before this reader got to it'),
  ...KEY_OR_EDIT,
  'repeats?': described(TEXT, 'The id of the original message, if halod has republished a value'),
  'edited?': described(COUNT, 'When the message was last edited'),
  'version?': described(TEXT, 'Orders the values of a key, or the edits of a message; the greater string is newer'),
});
const OUTGOING_FIELDS = {
  'data?': { description: 'Any JSON value of up to 64 KiB; required unless the message has `end`' },
  'id?': described(TEXT, 'An idempotency key: a channel stores only one message with this id'),
  'as?': described(TEXT, 'The user whom subscribers see as the sender; for apps only'),
  'keep?': described(FLAG, '`false` delivers the message to current subscribers without storing it'),
  'end?': described(END, 'Ends the channel; with `"error"`, `data` is the reason'),
  'encoding?': { const: 'base64', description: 'Says that `data` is bytes, encoded as base64' },
  'publisher?': described(TEXT, 'A random name for a session of numbered messages, which keep their order'),
  'seq?': described(COUNT, 'The number of the message in its session and channel, from 1'),
  'ageMs?': described(COUNT, 'In a retry, the time since the first attempt'),
  ...KEY_OR_EDIT,
  'ifAbsent?': described(FLAG, 'Fails with `exists` if the key already has a value'),
};
const OUTGOING = object({ channel: described(TEXT, 'The channel to publish to'), ...OUTGOING_FIELDS });
const OUTGOING_TO_MANY = object({
  channels: described(list(TEXT), 'Up to 1,000 channels to publish to'),
  ...OUTGOING_FIELDS,
});
const STORED = object({
  id: described(TEXT, 'The id of the message'),
  channel: described(TEXT, 'Its channel'),
  position: described(TEXT, 'Its position in the channel'),
  copies: described(COUNT, 'The number of nodes that have stored it so far'),
});
const FAILURE = object({
  error: object({
    code: described(TEXT, 'What went wrong, for programs'),
    message: described(TEXT, 'What went wrong, for people'),
    retry: described(FLAG, 'Whether the same request may succeed later'),
  }),
});
const MEMBER = object({
  user: TEXT,
  'info?': described(ANYTHING, 'What your server says about the user'),
  'state?': described(ANYTHING, "What the user's client has set"),
});
const NODE_ADDRESS = object({ id: TEXT, url: TEXT });
const NODE = object({
  id: TEXT,
  generation: described(COUNT, 'Rises with each start of the node'),
  boot: { ...COUNT, deprecated: true, description: 'The earlier name of `generation`' },
  url: TEXT,
  state: TEXT,
  weight: COUNT,
  zone: TEXT,
  slots: described(COUNT, 'The number of slots that it owns'),
  connections: described({ type: 'integer' }, 'Its client connections, or -1 if that is not known yet'),
  version: described(TEXT, 'The release of halod that it runs'),
});
const REVOKED_FIELDS = {
  nodes: described(COUNT, 'The number of nodes that have applied the call'),
  missing: described(COUNT, 'The number of live nodes that have not confirmed it, and will apply it later'),
};
const REVOKED = object(REVOKED_FIELDS);
const DELETED = object({
  channel: TEXT,
  id: described({ type: ['string', 'null'] }, '`null` if all messages were deleted'),
  copies: described(COUNT, 'The number of nodes that have stored the deletion'),
});
const NUMBER: Schema = { type: 'number' };
const GROUP_READS = {
  'match?': QUERY.match,
  'channels?': described(list(TEXT), 'Up to 100 channels, instead of `match`'),
};
const LEASE: Schema = described(
  NUMBER,
  'The seconds until unacknowledged messages go to another worker, from 1 to 3,600',
);
const WHEN_FULL: Schema = described(
  TEXT,
  'Whether a full backlog should `drop` old messages (the default) or `refuse` new ones',
);
const GROUP = object({
  name: TEXT,
  ...GROUP_READS,
  lease: LEASE,
  whenFull: WHEN_FULL,
  node: described(TEXT, 'The id of the node that owns the group'),
  lag: described(COUNT, 'The number of unacknowledged messages'),
  leased: described(COUNT, 'The number of messages that workers have now'),
  setAside: described(COUNT, 'The number of dead letters, which were published to `#failed:NAME`'),
});
const NEXT_PAGE: Schema = { type: ['string', 'null'], description: 'The `after` for the next page' };
const MISSING_NODE = object({ node: TEXT, why: described(TEXT, '`silent` or `not-upgraded`') });
const MISSING_NODES = described(list(MISSING_NODE), 'The nodes whose data is missing from the response');
const CHANNEL_FIGURES = {
  channel: TEXT,
  readers: described(COUNT, "The number of clients' subscriptions"),
  rate: described(NUMBER, 'Messages per second, over about the last 10 s'),
  messages: described(COUNT, 'The number of messages in the history'),
  bytes: described(COUNT, 'The size of the history and the keys'),
  keys: described(COUNT, 'The number of keys'),
};
const INCIDENT = object({
  type: described(TEXT, '`refusal`, `gap` or `disconnect`'),
  user: TEXT,
  'action?': described(TEXT, 'What a refused client wanted to do'),
  channel: TEXT,
  code: described(TEXT, 'The error code, or the reason for the gap or disconnect'),
  message: TEXT,
  count: described(COUNT, 'How often it has happened on this node'),
  time: described(COUNT, 'When it last happened, in milliseconds since 1970'),
  node: TEXT,
});
const SAMPLE = object({
  time: COUNT,
  clients: COUNT,
  stored: described(NUMBER, 'Messages stored per second'),
  delivered: described(NUMBER, 'Messages delivered per second'),
  delayMs: described({ type: ['integer', 'null'] }, 'The longest sampled delay of a delivery'),
  memory: described(COUNT, 'The memory of the process, in bytes'),
  history: described(NUMBER, 'The part of that memory that history takes'),
});
const STATES = object({
  state: {
    type: 'object',
    additionalProperties: { type: 'object' },
    description: 'With `match`: the values of each channel',
  },
  'base64?': described(
    { type: 'object', additionalProperties: list(TEXT) },
    'For each channel, the keys whose values are bytes',
  ),
  position: TEXT,
});
const STREAM = { media: ['text/event-stream', 'application/x-ndjson'] };
const GAPS = list(object({ channel: TEXT, reason: TEXT, 'position?': TEXT }));
const POLLED = {
  messages: list(MESSAGE),
  gap: described(FLAG, 'Whether messages are missing'),
  'gaps?': described(GAPS, 'The channels in which messages are missing'),
  'accessChangedAt?': described(COUNT, 'With `match`, when the user was last kicked or refreshed'),
  'ended?': described(list(TEXT), 'The channels that have ended'),
  'presence?': described(list(ANYTHING), 'Members and their changes, if the request has `presence`'),
  'next?': described(list(TEXT), 'The URLs to try if this node fails'),
  'spreadMs?': described(COUNT, 'The longest random delay before trying them'),
};
const SUBSCRIPTIONS = list(object({ channel: TEXT, 'after?': QUERY.after, 'presence?': ANYTHING }));

/** The objects that several calls share, by their names in the OpenAPI document. */
export const NAMED_SCHEMAS = {
  Message: MESSAGE,
  OutgoingMessage: OUTGOING,
  PublishResult: STORED,
  Group: GROUP,
  Incident: INCIDENT,
  MissingNode: MISSING_NODE,
  Error: FAILURE,
};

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
    query: ['channel', 'match', 'after', 'last', 'moves', 'presence'],
    answer: STREAM,
  },
  poll: {
    method: 'GET',
    path: '/v1/poll',
    query: ['channel', 'match', 'after', 'last', 'wait', 'presence'],
    answer: object({ ...POLLED, position: described(TEXT, 'The `after` for the next poll') }),
  },
  subscribeByBody: {
    method: 'POST',
    path: '/v1/subscribe',
    query: ['moves'],
    body: object({ channels: SUBSCRIPTIONS }),
    answer: STREAM,
  },
  pollByBody: {
    method: 'POST',
    path: '/v1/poll',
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
    query: ['after', 'last', 'before', 'limit'],
    answer: object({
      messages: described(list(MESSAGE), 'The oldest message comes first'),
      position: described(TEXT, 'The `after` for the next newer page'),
      gap: described(FLAG, 'Whether some of the requested messages are gone'),
      'deleted?': described(
        list(object({ id: { type: ['string', 'null'] }, position: TEXT })),
        'With `after`, the deletions up to `position`',
      ),
      'edited?': described(list(MESSAGE), 'With `after`, the edits up to `position`'),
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
    answer: DELETED,
  },
  deleteMessage: {
    method: 'DELETE',
    path: '/v1/history/{channel}/{id}',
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
    body: object({ ...GROUP_READS, 'lease?': LEASE, 'whenFull?': WHEN_FULL }),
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
  deleteGroup: {
    method: 'DELETE',
    path: '/v1/groups/{name}',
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
  disconnect: {
    method: 'POST',
    path: '/v1/disconnect',
    body: object({ user: TEXT }),
    answer: REVOKED,
    operator: true,
  },
  kick: {
    method: 'POST',
    path: '/v1/kick',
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
  deleteByQuery: byQuery(CALLS_BY_PATH.deleteHistory, 'id'),
  stateByQuery: { ...byQuery(CALLS_BY_PATH.state, 'match'), answer: { anyOf: [CALLS_BY_PATH.state.answer, STATES] } },
  presenceByQuery: byQuery(CALLS_BY_PATH.presence),
  locateByQuery: byQuery(CALLS_BY_PATH.locate),
} as const;
export type CallName = keyof typeof CALLS;
