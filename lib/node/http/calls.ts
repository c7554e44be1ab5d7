/**
 * All HTTP calls, for the router and `/v1/openapi.json`. Schemas are JSON Schema. In the arguments of `object`, names that end
 * in `?` are optional.
 */
import type { ORIGIN_PROOF_PARAMETER } from '../auth/origin-proof.js';

export type Schema = { readonly [keyword: string]: unknown };
/** The schema of a JSON body, or the media types of any other. */
export type BodySpec = Schema | { readonly media: readonly string[] };

export interface CallSpec {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  readonly path: string;
  readonly summary: string;
  readonly query?: readonly QueryName[];
  /** `channel` in the query is not a list, and is required unless the call also takes `match`. */
  readonly hasOneChannel?: true;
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
  channel: { type: 'array', items: TEXT, description: 'what to read; repeatable' },
  id: { ...TEXT, description: 'the id of a message' },
  after: { ...TEXT, description: 'now, start, or a position after which to resume; in a list, its `next`' },
  last: { ...COUNT, description: 'begin with this many of the newest messages' },
  before: { ...TEXT, description: 'the position of a message; returns the newest messages before it' },
  limit: { ...COUNT, description: 'maximum number of messages or rows in the answer' },
  wait: { ...COUNT, description: 'seconds to wait for a message' },
  moves: { ...FLAG, description: 'the client follows `move` events to other nodes' },
  presence: { ...TEXT, description: 'also return who reads the channels; see the protocol' },
  user: { ...TEXT, description: 'the user, if the node does not require a token' },
  author: {
    ...TEXT,
    description: 'refuse the request unless its caller is logged in as this user; empty for an anonymous client',
  },
  token: { ...TEXT, description: 'a JWT, if the Authorization header cannot be set' },
  match: { ...TEXT, description: 'a pattern in which * matches any characters' },
  sort: { ...TEXT, description: 'name, or the figure whose highest values come first' },
  since: { ...COUNT, description: 'only samples after this time, in milliseconds since 1970' },
  node: { ...TEXT, description: 'the id of the node that holds the socket' },
  relay: { ...FLAG, description: 'do not redirect to the owner' },
  age: { ...COUNT, description: 'milliseconds since the client first connected' },
  from: { ...TEXT, description: 'proof that the redirecting node has checked the origin' },
} as const satisfies Record<string, Schema> & Record<typeof ORIGIN_PROOF_PARAMETER, Schema>;
export type QueryName = keyof typeof QUERY;

/** Every call under /v1/ accepts these too. */
export const COMMON_QUERY: readonly QueryName[] = ['user', 'token', 'relay', 'age', 'from'];

function object(fields: Readonly<Record<string, Schema>>): Schema {
  const names = Object.keys(fields);
  const properties = Object.fromEntries(names.map((name) => [name.replace('?', ''), fields[name]]));
  return { type: 'object', properties, required: names.filter((name) => !name.endsWith('?')) };
}

function list(items: Schema): Schema {
  return { type: 'array', items };
}

const BINARY = { media: ['application/octet-stream'] } as const;
const END: Schema = { anyOf: [FLAG, { type: 'string', enum: ['error'] }] };
const KEY_OR_EDIT = {
  'key?': { ...TEXT, description: 'data is the value of this key in the state of the channel; null removes the key' },
  'while?': { const: 'connected', description: 'the key is removed when its sender no longer reads the channel' },
  'replaces?': { ...TEXT, description: 'the id of the message that this one edits' },
};
const MESSAGE = object({
  id: TEXT,
  channel: TEXT,
  data: ANYTHING,
  position: TEXT,
  time: { ...COUNT, description: 'milliseconds since 1970' },
  'user?': { ...TEXT, description: 'the sender, set by the node' },
  'encoding?': { const: 'base64', description: 'data is bytes' },
  'publisher?': TEXT,
  'seq?': COUNT,
  'keep?': FLAG,
  'end?': END,
  'delete?': { ...FLAG, description: 'data is the id of a deleted message, or null if all earlier ones are deleted' },
  'erased?': { ...FLAG, description: 'the message was deleted before this reader got to it' },
  ...KEY_OR_EDIT,
  'edited?': { ...COUNT, description: 'when the message was last edited' },
  'version?': { ...TEXT, description: 'of two values of a key, or two edits, the one whose version sorts last counts' },
});
const OUTGOING_FIELDS = {
  'data?': { description: 'any JSON value; only an end may leave it out' },
  'id?': { ...TEXT, description: 'makes a retry harmless: a channel keeps one message with the same id' },
  'as?': { ...TEXT, description: 'the user that readers see as the sender; needs the API key' },
  'keep?': { ...FLAG, description: 'false: only for current readers, not stored' },
  'end?': { ...END, description: 'the last message of the channel' },
  'encoding?': { const: 'base64', description: 'data is bytes' },
  'publisher?': TEXT,
  'seq?': COUNT,
  'ageMs?': { ...COUNT, description: 'time since the first attempt' },
  ...KEY_OR_EDIT,
  'ifAbsent?': { ...FLAG, description: 'fail with `exists` if the key has a value' },
};
const OUTGOING = object({ channel: TEXT, ...OUTGOING_FIELDS });
const OUTGOING_TO_MANY = object({ channels: list(TEXT), ...OUTGOING_FIELDS });
const STORED = object({ id: TEXT, channel: TEXT, position: TEXT, copies: COUNT });
export const FAILURE = object({ error: object({ code: TEXT, message: TEXT, retry: FLAG }) });
const MEMBER = object({ user: TEXT, 'info?': ANYTHING, 'state?': ANYTHING });
const NODE_ADDRESS = object({ id: TEXT, url: TEXT });
const NODE = object({
  id: TEXT,
  generation: COUNT,
  boot: { ...COUNT, deprecated: true, description: 'the earlier name of generation' },
  url: TEXT,
  state: TEXT,
  weight: COUNT,
  zone: TEXT,
  slots: COUNT,
  // -1 if it is not known yet
  connections: { type: 'integer' },
  version: TEXT,
});
// nodes that have applied the revocation, and live ones that have not confirmed it
const REVOKED = object({ nodes: COUNT, missing: COUNT });
// `id` is null if all messages were deleted
const DELETED = object({ channel: TEXT, id: { type: ['string', 'null'] }, copies: COUNT });
const NUMBER: Schema = { type: 'number' };
const GROUP_READS = { 'match?': QUERY.match, 'channels?': { ...list(TEXT), description: 'instead of match' } };
const LEASE: Schema = {
  ...NUMBER,
  description: 'seconds after which messages that are not acknowledged go to another worker',
};
const WHEN_FULL: Schema = {
  ...TEXT,
  description: 'drop or refuse: what happens when waiting messages fill their memory',
};
const INDEXES: Schema = { ...list(COUNT), description: 'indexes into messages' };
const GROUP = object({
  name: TEXT,
  ...GROUP_READS,
  lease: LEASE,
  whenFull: WHEN_FULL,
  node: TEXT,
  lag: { ...COUNT, description: 'messages that are not acknowledged' },
  leased: { ...COUNT, description: 'messages that workers have now' },
  setAside: { ...COUNT, description: 'messages that kept failing, and were published to #failed:NAME' },
});
const NEXT_PAGE: Schema = { type: ['string', 'null'], description: 'the `after` for the next page' };
const MISSING_NODES = list(object({ node: TEXT, why: { ...TEXT, description: 'silent or not-upgraded' } }));
const CHANNEL_FIGURES = { channel: TEXT, readers: COUNT, rate: NUMBER, messages: COUNT, bytes: COUNT, keys: COUNT };
const USER_EVENTS = list(
  object({
    type: TEXT,
    user: TEXT,
    'action?': TEXT,
    channel: TEXT,
    code: TEXT,
    message: TEXT,
    count: COUNT,
    time: COUNT,
    node: TEXT,
  }),
);
const SAMPLE = object({
  time: COUNT,
  clients: COUNT,
  stored: NUMBER,
  delivered: NUMBER,
  delayMs: { type: ['integer', 'null'] },
  memory: COUNT,
  history: NUMBER,
});
const STATES = object({
  state: {
    type: 'object',
    additionalProperties: { type: 'object' },
    description: 'with `match`: the values of each channel',
  },
  'base64?': { type: 'object', additionalProperties: list(TEXT) },
  position: TEXT,
});
const STREAM = { media: ['text/event-stream', 'application/x-ndjson'] };
const GAPS = list(object({ channel: TEXT, reason: TEXT, 'position?': TEXT }));
const POLLED = {
  messages: list(MESSAGE),
  gap: FLAG,
  'gaps?': GAPS,
  'ended?': list(TEXT),
  'presence?': list(ANYTHING),
  'next?': list(TEXT),
  'spreadMs?': COUNT,
};
const SUBSCRIPTIONS = list(object({ channel: TEXT, 'after?': QUERY.after, 'presence?': ANYTHING }));

const CALLS_BY_PATH = {
  publish: {
    method: 'POST',
    path: '/v1/publish',
    summary: 'publish a message, or several; answered when they are stored',
    query: ['author'],
    body: { anyOf: [OUTGOING, object({ messages: list(OUTGOING) }), OUTGOING_TO_MANY] },
    answer: { anyOf: [STORED, object({ results: list({ anyOf: [STORED, FAILURE] }) })] },
  },
  subscribe: {
    method: 'GET',
    path: '/v1/subscribe',
    summary: 'read channels as a stream; Last-Event-ID resumes it',
    query: ['channel', 'match', 'after', 'last', 'moves', 'presence'],
    answer: STREAM,
  },
  poll: {
    method: 'GET',
    path: '/v1/poll',
    summary: 'wait for messages; send the position of the answer as `after` in the next call',
    query: ['channel', 'match', 'after', 'last', 'wait', 'presence'],
    answer: object({ ...POLLED, position: TEXT }),
  },
  subscribeByBody: {
    method: 'POST',
    path: '/v1/subscribe',
    summary: 'read many channels as a stream, each from its own position',
    query: ['moves'],
    body: object({ channels: SUBSCRIPTIONS }),
    answer: STREAM,
  },
  pollByBody: {
    method: 'POST',
    path: '/v1/poll',
    summary: 'wait for messages of many channels, each from its own position',
    body: object({ channels: SUBSCRIPTIONS, 'waitMs?': COUNT }),
    answer: object({ ...POLLED, positions: list(object({ channel: TEXT, position: TEXT })) }),
  },
  history: {
    method: 'GET',
    path: '/v1/history/{channel}',
    summary: 'read the history of a channel: the newest messages, or those after or before a position',
    query: ['after', 'last', 'before', 'limit'],
    answer: object({
      messages: list(MESSAGE),
      position: TEXT,
      gap: FLAG,
      'deleted?': list(object({ id: { type: ['string', 'null'] }, position: TEXT })),
      'edited?': list(MESSAGE),
      'more?': { ...FLAG, description: 'another page of the state follows' },
      'gaps?': { ...GAPS, description: 'only with `match`' },
    }),
  },
  state: {
    method: 'GET',
    path: '/v1/state/{channel}',
    summary: 'read the value of each key of a channel; subscribe after the position to miss no change',
    answer: object({
      state: { type: 'object', additionalProperties: ANYTHING },
      'base64?': { ...list(TEXT), description: 'the keys whose values are bytes' },
      position: TEXT,
      gap: { ...FLAG, description: 'values may be missing, because the nodes that stored them are gone' },
    }),
  },
  putWriter: {
    method: 'PUT',
    path: '/v1/writer',
    summary: 'the heartbeat of an app that writes a stream; fails with `ended` once the stream was stopped',
    query: ['channel'],
    hasOneChannel: true,
    answer: object({}),
  },
  deleteWriter: {
    method: 'DELETE',
    path: '/v1/writer',
    summary: 'the writer of a stream is done, and sends no more heartbeats',
    query: ['channel'],
    hasOneChannel: true,
    answer: object({}),
  },
  deleteHistory: {
    method: 'DELETE',
    path: '/v1/history/{channel}',
    summary: 'delete all messages of a channel',
    answer: DELETED,
  },
  deleteMessage: {
    method: 'DELETE',
    path: '/v1/history/{channel}/{id}',
    summary: 'delete one message',
    answer: DELETED,
  },
  presence: {
    method: 'GET',
    path: '/v1/presence/{channel}',
    summary: 'see who reads a channel',
    answer: object({ users: list(TEXT), count: COUNT, members: list(MEMBER), anonymous: COUNT }),
  },
  locate: {
    method: 'GET',
    path: '/v1/locate/{channel}',
    summary: 'see which nodes hold a channel',
    answer: object({ channel: TEXT, slot: COUNT, iteration: TEXT, owner: NODE_ADDRESS, copies: list(NODE_ADDRESS) }),
  },
  user: {
    method: 'GET',
    path: '/v1/user',
    summary: 'see which user the node takes you for',
    answer: object({ user: TEXT }),
  },
  cluster: {
    method: 'GET',
    path: '/v1/cluster',
    summary: 'see the nodes and which of them owns each slot',
    answer: object({
      cluster: TEXT,
      iteration: TEXT,
      slots: COUNT,
      copies: COUNT,
      acks: COUNT,
      self: TEXT,
      // clients a second that may move here
      moveRate: COUNT,
      historyBytes: COUNT,
      nodes: list(NODE),
      // for each slot an index into `nodes`, or -1 without an owner
      owners: list({ type: 'integer' }),
      // `load`: the nodes that the load alone needs, even if fewer than `copies`; `moves`: the share of clients that would move
      wanted: object({ nodes: COUNT, why: TEXT, load: object({ nodes: COUNT, why: TEXT }), moves: NUMBER }),
    }),
  },
  sources: {
    method: 'GET',
    path: '/v1/sources',
    summary: 'see which node reads each source, and how far it is',
    answer: object({
      sources: list(
        object({
          name: TEXT,
          node: TEXT,
          state: { ...TEXT, description: 'starting, running, retrying or waiting' },
          lag: { type: ['integer', 'null'], description: 'entries that are not published yet' },
          error: { type: ['string', 'null'] },
          skipped: { ...COUNT, description: 'entries that could not become messages' },
          losses: { ...COUNT, description: 'how often the source had dropped entries that were not read' },
        }),
      ),
    }),
  },
  groups: {
    method: 'GET',
    path: '/v1/groups',
    summary: 'list the groups of workers',
    answer: object({ groups: list(GROUP) }),
  },
  putGroup: {
    method: 'PUT',
    path: '/v1/groups/{name}',
    summary: 'create a group of workers, which begins now',
    body: object({ ...GROUP_READS, 'lease?': LEASE, 'whenFull?': WHEN_FULL }),
    answer: GROUP,
  },
  groupInfo: { method: 'GET', path: '/v1/groups/{name}', summary: 'see a group and its lag', answer: GROUP },
  nextOfGroup: {
    method: 'POST',
    path: '/v1/groups/{name}/next',
    summary: 'lease the next messages of a group',
    body: object({
      'limit?': QUERY.limit,
      'wait?': { ...NUMBER, description: QUERY.wait.description },
      'id?': { ...TEXT, description: 'a repeated call with the same id gets the same batch' },
      'concurrency?': { ...COUNT, description: 'the most channels in the batch' },
      'lease?': LEASE,
      ...GROUP_READS,
    }),
    answer: object({
      messages: list(MESSAGE),
      'attempts?': { ...list(COUNT), description: 'for each message, counted from 1' },
      'gaps?': list(object({ channel: { type: ['string', 'null'] }, reason: TEXT })),
      receipt: TEXT,
      lease: LEASE,
    }),
  },
  renewOfGroup: {
    method: 'POST',
    path: '/v1/groups/{name}/renew',
    summary: 'extend the lease of a receipt, for those messages that are not done, failed or returned',
    body: object({ receipt: TEXT, 'done?': INDEXES, 'failed?': INDEXES, 'returned?': INDEXES }),
    answer: object({ lease: LEASE }),
  },
  ackOfGroup: {
    method: 'POST',
    path: '/v1/groups/{name}/ack',
    summary: 'acknowledge the messages of a receipt; those that are not done are handed out again',
    body: object({
      receipt: TEXT,
      'done?': { ...list(COUNT), description: 'indexes into messages; by default all that have not failed' },
      'failed?': INDEXES,
    }),
    answer: object({}),
  },
  deleteGroup: {
    method: 'DELETE',
    path: '/v1/groups/{name}',
    summary: 'delete a group',
    answer: object({ name: TEXT }),
  },
  channels: {
    method: 'GET',
    path: '/v1/channels',
    summary: 'list channels by name, rate, readers, bytes or keys',
    query: ['match', 'sort', 'limit', 'after'],
    answer: object({ channels: list(object(CHANNEL_FIGURES)), total: COUNT, next: NEXT_PAGE, missing: MISSING_NODES }),
    operator: true,
  },
  channelInfo: {
    method: 'GET',
    path: '/v1/channels/{channel}',
    summary: "see a channel's figures, readers, retention and holders",
    query: ['channel'],
    answer: object({
      ...CHANNEL_FIGURES,
      users: list(TEXT),
      lastPublished: { type: ['integer', 'null'] },
      retention: { anyOf: [object({ messages: COUNT, bytes: COUNT, ageMs: COUNT, keys: COUNT }), { type: 'null' }] },
      holders: list(NODE_ADDRESS),
      missing: MISSING_NODES,
    }),
    operator: true,
  },
  users: {
    method: 'GET',
    path: '/v1/users',
    summary: 'list connected users by name, connections or backlog, and their latest problems',
    query: ['match', 'sort', 'limit', 'after'],
    answer: object({
      users: list(object({ user: TEXT, connections: COUNT, backlog: COUNT })),
      anonymous: COUNT,
      problems: USER_EVENTS,
      next: NEXT_PAGE,
      missing: MISSING_NODES,
    }),
    operator: true,
  },
  userInfo: {
    method: 'GET',
    path: '/v1/users/{user}',
    summary: "see a user's connections, and the latest refusals, gaps and disconnects",
    answer: object({
      user: TEXT,
      connections: list(object({ node: TEXT, transport: TEXT, ageMs: COUNT, channels: list(TEXT), backlog: COUNT })),
      refusals: USER_EVENTS,
      gaps: USER_EVENTS,
      disconnects: USER_EVENTS,
      missing: MISSING_NODES,
    }),
    operator: true,
  },
  why: {
    method: 'GET',
    path: '/v1/why',
    summary: 'learn why the user in `user` does or does not get a channel',
    query: ['channel'],
    hasOneChannel: true,
    answer: object({ user: TEXT, channel: TEXT, reason: TEXT, message: TEXT, missing: MISSING_NODES }),
    operator: true,
  },
  trends: {
    method: 'GET',
    path: '/v1/trends',
    summary: "read each node's figures of the last five minutes",
    query: ['since'],
    answer: object({
      nodes: list(object({ node: TEXT, samples: list(SAMPLE) })),
      marks: list(object({ time: COUNT, node: TEXT, change: TEXT })),
      missing: MISSING_NODES,
    }),
    operator: true,
  },
  backup: {
    method: 'GET',
    path: '/v1/backup',
    summary: 'copy all history that the node holds',
    answer: BINARY,
  },
  drain: {
    method: 'POST',
    path: '/v1/drain',
    summary: 'make the node hand over its slots and clients, then stop',
    status: 202,
    answer: object({ draining: FLAG, id: TEXT }),
    operator: true,
  },
  disconnect: {
    method: 'POST',
    path: '/v1/disconnect',
    summary: 'end all connections of a user',
    body: object({ user: TEXT }),
    answer: REVOKED,
    operator: true,
  },
  kick: {
    method: 'POST',
    path: '/v1/kick',
    summary: "end a user's access to a channel",
    body: object({
      user: TEXT,
      channel: TEXT,
      'for?': { type: ['number', 'string'], description: 'seconds, or a text such as 10m; 0 lifts a ban' },
    }),
    answer: REVOKED,
    operator: true,
  },
  revoke: {
    method: 'POST',
    path: '/v1/revoke',
    summary: 'make tokens invalid before they expire',
    body: object({ 'id?': TEXT, 'user?': TEXT, 'before?': { type: ['number', 'string'] } }),
    answer: object({
      nodes: COUNT,
      missing: COUNT,
      'before?': { ...TEXT, description: 'the time that was understood' },
    }),
    operator: true,
  },
  refresh: {
    method: 'POST',
    path: '/v1/refresh',
    summary: 'ask the app again about all subscriptions of a user',
    body: object({ user: TEXT }),
    answer: REVOKED,
    operator: true,
  },
  socket: {
    method: 'GET',
    path: '/v1/socket/{name}',
    summary: 'open a WebSocket that carries a byte stream to the address that --socket gives this name',
    query: ['node'],
    status: 101,
    answer: { media: [] },
  },
  socketPacket: {
    method: 'POST',
    path: '/v1/socket/{name}',
    summary: 'send a packet of a resumable byte stream, and get one back',
    query: ['node'],
    body: BINARY,
    answer: BINARY,
  },
  openapi: {
    method: 'GET',
    path: '/v1/openapi.json',
    summary: 'this description',
    answer: object({
      openapi: TEXT,
      info: ANYTHING,
      servers: ANYTHING,
      security: ANYTHING,
      paths: ANYTHING,
      components: ANYTHING,
    }),
  },
  live: { method: 'GET', path: '/livez', summary: 'check that the process answers', answer: object({ live: FLAG }) },
  ready: {
    method: 'GET',
    path: '/readyz',
    summary: 'check whether the node serves clients',
    answer: object({ ready: FLAG }),
  },
  metrics: {
    method: 'GET',
    path: '/metrics',
    summary: 'read metrics for Prometheus',
    answer: { media: ['text/plain'] },
    operator: true,
  },
} as const satisfies Record<string, CallSpec>;

/** The same call with its channel and id in the query, because a URL cannot have `.` or `..` in its path. */
function byQuery(spec: CallSpec, ...more: QueryName[]): CallSpec {
  return {
    ...spec,
    path: spec.path.replace(/\/\{.*/, ''),
    summary: `${spec.summary}; for any name, including . and ..`,
    query: ['channel', ...more, ...(spec.query ?? [])],
    hasOneChannel: true,
  };
}

export const CALLS = {
  ...CALLS_BY_PATH,
  historyByQuery: byQuery(CALLS_BY_PATH.history, 'match', 'wait'),
  deleteByQuery: byQuery({ ...CALLS_BY_PATH.deleteHistory, summary: 'delete one message or, without id, all' }, 'id'),
  stateByQuery: { ...byQuery(CALLS_BY_PATH.state, 'match'), answer: { anyOf: [CALLS_BY_PATH.state.answer, STATES] } },
  presenceByQuery: byQuery(CALLS_BY_PATH.presence),
  locateByQuery: byQuery(CALLS_BY_PATH.locate),
} as const;
export type CallName = keyof typeof CALLS;
