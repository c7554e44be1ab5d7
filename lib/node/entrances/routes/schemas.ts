/**
 * The JSON Schemas of the query parameters and the objects that HTTP calls share. In the arguments of `object`, names
 * that end in `?` are optional.
 */
import type { ORIGIN_PROOF_PARAMETER } from '../../access/auth/origin-proof.js';

export type Schema = { readonly [keyword: string]: unknown };
export const TEXT: Schema = { type: 'string' };
export const COUNT: Schema = { type: 'integer', minimum: 0 };
export const FLAG: Schema = { type: 'boolean' };
export const ANYTHING: Schema = {};

export const QUERY = {
  channel: { type: 'array', items: TEXT, description: 'A channel to read; repeat the parameter for up to 16 channels' },
  id: described(TEXT, 'The id of a message'),
  as: described(TEXT, "Deletes the message only if it is this user's"),
  after: described(TEXT, '`now`, `start`, or a position after which to resume'),
  last: described(COUNT, 'Starts with this many of the newest messages'),
  before: described(TEXT, 'Returns the newest messages before this position'),
  limit: described(COUNT, 'The maximum number of results; 100 by default, and at most 1,000'),
  writer: described(FLAG, 'Whether the response should have `hasWriter`'),
  wait: described(COUNT, 'The seconds to wait for a message'),
  subscriptions: described(TEXT, 'For client libraries: the `digest` of the channels that the app has chosen'),
  moves: described(FLAG, 'Whether the client follows `move` events to other nodes'),
  pongs: described(FLAG, 'For client libraries: whether the client answers `ping` events'),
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
  halod: described(TEXT, "The release of halod's client library. A node refuses one that is too old"),
  from: described(TEXT, 'Proof that the redirecting node has checked the origin'),
} as const satisfies Record<string, Schema> & Record<typeof ORIGIN_PROOF_PARAMETER, Schema>;

export type QueryName = keyof typeof QUERY;

export function object(fields: Readonly<Record<string, Schema>>): Schema {
  const names = Object.keys(fields);
  const properties = Object.fromEntries(names.map((name) => [name.replace('?', ''), fields[name]]));
  return { type: 'object', properties, required: names.filter((name) => !name.endsWith('?')) };
}

export function described(schema: Schema, description: string): Schema & { readonly description: string } {
  return { ...schema, description };
}

export function list(items: Schema): Schema {
  return { type: 'array', items };
}

const END: Schema = { anyOf: [FLAG, { type: 'string', enum: ['error'] }] };
const KEY_OR_EDIT = {
  'key?': described(TEXT, 'The key whose value is `data`; the data `null` removes the key'),
  'while?': { const: 'connected', description: 'Removes the key when its sender no longer reads the channel' },
  'replaces?': described(TEXT, 'The id of the message that this one edits'),
};
export const MESSAGE = object({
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
  'delete?': described(
    FLAG,
    "Marks a deletion: `data` is the deleted id, or `null` for all earlier messages. With `user`, only that user's message is deleted",
  ),
  'erased?': described(FLAG, 'The message was deleted before this reader got to it'),
  ...KEY_OR_EDIT,
  'repeats?': described(TEXT, 'The id of the original message, if halod has republished a value'),
  'edited?': described(COUNT, 'When the message was last edited'),
  'version?': described(TEXT, 'Orders the values of a key, or the edits of a message; the greater string is newer'),
});
const OUTGOING_FIELDS = {
  'data?': {
    description: 'Any JSON value of up to `--message-size`, by default 64 KiB; required unless the message has `end`',
  },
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
export const OUTGOING = object({ channel: described(TEXT, 'The channel to publish to'), ...OUTGOING_FIELDS });
export const OUTGOING_TO_MANY = object({
  channels: described(list(TEXT), 'Up to 1,000 channels to publish to'),
  ...OUTGOING_FIELDS,
});
export const STORED = object({
  id: described(TEXT, 'The id of the message'),
  channel: described(TEXT, 'Its channel'),
  position: described(TEXT, 'Its position in the channel'),
  copies: described(COUNT, 'The number of nodes that have stored it so far'),
});
export const FAILURE = object({
  error: object({
    code: described(TEXT, 'What went wrong, for programs'),
    message: described(TEXT, 'What went wrong, for people'),
    retry: described(FLAG, 'Whether the same request may succeed later'),
    'subcode?': described(TEXT, 'A special case of `code`, for client libraries'),
  }),
});
export const MEMBER = object({
  user: TEXT,
  'info?': described(ANYTHING, 'What your server says about the user'),
  'state?': described(ANYTHING, "What the user's client has set"),
  states: described(list(ANYTHING), "One state for each of the user's connections that use presence"),
});
export const NODE_ADDRESS = object({ id: TEXT, url: TEXT });
export const NODE = object({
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
  'deployment?': described(TEXT, 'The label of its deployment, shortened to 16 characters'),
  'replaced?': described({ type: 'boolean' }, 'It has failed, and a later node has taken its place at the same URL'),
});
export const REVOKED_FIELDS = {
  nodes: described(COUNT, 'The number of nodes that have applied the call'),
  missing: described(COUNT, 'The number of live nodes that have not confirmed it, and will apply it later'),
};
export const REVOKED = object(REVOKED_FIELDS);
export const DELETED = object({
  channel: TEXT,
  id: described({ type: ['string', 'null'] }, '`null` if all messages were deleted'),
  copies: described(COUNT, 'The number of nodes that have stored the deletion'),
});
export const NUMBER: Schema = { type: 'number' };
export const GROUP_READS = {
  'match?': QUERY.match,
  'channels?': described(list(TEXT), 'Up to 100 channels, instead of `match`'),
};
export const LEASE: Schema = described(
  NUMBER,
  'The seconds until unacknowledged messages go to another worker, from 1 to 3,600',
);
export const WHEN_FULL: Schema = described(
  TEXT,
  'Whether a full backlog should `refuse` new messages (the default) or `drop` old ones',
);
export const GROUP_WAITS = {
  'attempts?': described(COUNT, 'How often a message is tried, from 1 to 100; 5 by default'),
  'backoff?': described(NUMBER, 'The seconds before the first retry, which double up to a day; 1 by default'),
  'delay?': described(NUMBER, 'The seconds from a publish until workers get it, up to 30 days; 0 by default'),
};
export const GROUP = object({
  name: TEXT,
  ...GROUP_READS,
  lease: LEASE,
  whenFull: WHEN_FULL,
  ...GROUP_WAITS,
  node: described(TEXT, 'The id of the node whose metrics show the lag'),
  lag: described(COUNT, 'The number of unacknowledged messages whose `delay` is over'),
  leased: described(COUNT, 'The number of messages that workers have now'),
  delayed: described(COUNT, 'The number of messages whose `delay` is not over'),
  setAside: described(COUNT, 'The number of dead letters, which were published to `#failed:NAME`'),
});
export const NEXT_PAGE: Schema = { type: ['string', 'null'], description: 'The `after` for the next page' };
const MISSING_NODE = object({ node: TEXT, why: described(TEXT, '`silent` or `not-upgraded`') });
export const MISSING_NODES = described(list(MISSING_NODE), 'The nodes whose data is missing from the response');
export const CHANNEL_FIGURES = {
  channel: TEXT,
  readers: described(COUNT, "The number of clients' subscriptions"),
  rate: described(NUMBER, 'Messages per second, over about the last 10 s'),
  messages: described(COUNT, 'The number of messages in the history'),
  bytes: described(COUNT, 'The size of the history and the keys'),
  keys: described(COUNT, 'The number of keys'),
};
export const INCIDENT = object({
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
export const SAMPLE = object({
  time: COUNT,
  clients: COUNT,
  stored: described(NUMBER, 'Messages stored per second'),
  delivered: described(NUMBER, 'Messages delivered per second'),
  delayMs: described({ type: ['integer', 'null'] }, 'The longest sampled delay of a delivery'),
  memory: described(COUNT, 'The memory of the process, in bytes'),
  history: described(NUMBER, 'The part of that memory that history takes'),
});
export const STATES = object({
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
export const GAPS = list(object({ channel: TEXT, reason: TEXT, 'position?': TEXT }));
export const POLLED = {
  messages: list(MESSAGE),
  gap: described(FLAG, 'Whether messages are missing'),
  'gaps?': described(GAPS, 'The channels in which messages are missing'),
  'accessChangedAt?': described(COUNT, 'With `match`, when the user was last kicked or refreshed'),
  'refreshed?': described(COUNT, 'A number that grows with each `refresh` of the user'),
  'ended?': described(list(TEXT), 'The channels that have ended'),
  'presence?': described(list(ANYTHING), 'Members and their changes, if the request has `presence`'),
  'next?': described(list(TEXT), 'The URLs to try if this node fails'),
  'spreadMs?': described(COUNT, 'The longest random delay before trying them'),
  'messageSize?': described(COUNT, 'The largest `data` that the node accepts, if that is more than 64 KiB'),
};
export const SUBSCRIPTIONS = list(object({ channel: TEXT, 'after?': QUERY.after, 'presence?': ANYTHING }));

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
