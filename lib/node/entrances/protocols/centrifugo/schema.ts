/**
 * The messages of Centrifugo's client protocol, as far as halod uses them. Fields have the same names in JSON and in Protobuf, so
 * one table serves both encodings: the number of each field, and its type. Other fields are skipped.
 */
import type { Data } from '../../../../wire/messages.js';

/** `data` is any JSON value in JSON, and bytes in Protobuf. */
export type FieldType = 'bool' | 'int32' | 'uint32' | 'uint64' | 'string' | 'data' | MessageSchema;
export type SchemaField = readonly [number: number, type: FieldType, form?: 'list' | 'map'];

export interface MessageSchema {
  readonly [name: string]: SchemaField;
}

type Scalars = { bool: boolean; int32: number; uint32: number; uint64: number; string: string; data: Data };
type ValueOf<T> = T extends MessageSchema ? MessageOf<T> : Scalars[T & keyof Scalars];
type FieldValue<F extends SchemaField, V = ValueOf<F[1]>> = F[2] extends 'list'
  ? readonly V[]
  : F[2] extends 'map'
    ? Readonly<Record<string, V>>
    : V;
type MessageOf<S extends MessageSchema> = { readonly [Name in keyof S]?: FieldValue<S[Name]> | undefined };

const CHANNEL = { channel: [1, 'string'] } as const;
const STREAM_POSITION = { offset: [1, 'uint64'], epoch: [2, 'string'] } as const;

const SUBSCRIBE_REQUEST = {
  ...CHANNEL,
  token: [2, 'string'],
  recover: [3, 'bool'],
  epoch: [6, 'string'],
  offset: [7, 'uint64'],
  join_leave: [11, 'bool'],
  tf: [13, {}],
  flag: [14, 'uint64'],
  type: [15, 'int32'],
} as const;

export const COMMAND = {
  id: [1, 'uint32'],
  connect: [4, { token: [1, 'string'], subs: [3, SUBSCRIBE_REQUEST, 'map'] }],
  subscribe: [5, SUBSCRIBE_REQUEST],
  unsubscribe: [6, CHANNEL],
  publish: [7, { ...CHANNEL, data: [2, 'data'], type: [3, 'int32'] }],
  presence: [8, CHANNEL],
  presence_stats: [9, CHANNEL],
  history: [10, { ...CHANNEL, limit: [7, 'int32'], since: [8, STREAM_POSITION], reverse: [9, 'bool'] }],
  ping: [11, {}],
  send: [12, {}],
  rpc: [13, {}],
  refresh: [14, { token: [1, 'string'] }],
  sub_refresh: [15, { ...CHANNEL, token: [2, 'string'], type: [3, 'int32'] }],
} as const satisfies MessageSchema;

const CLIENT_INFO = { user: [1, 'string'], client: [2, 'string'], conn_info: [3, 'data'] } as const;
const PUBLICATION = {
  data: [4, 'data'],
  info: [5, CLIENT_INFO],
  offset: [6, 'uint64'],
  tags: [7, 'string', 'map'],
} as const;
const EXPIRY = { expires: [1, 'bool'], ttl: [2, 'uint32'] } as const;
const CLIENT = { client: [1, 'string'], version: [2, 'string'], expires: [3, 'bool'], ttl: [4, 'uint32'] } as const;

const SUBSCRIBE_RESULT = {
  ...EXPIRY,
  recoverable: [3, 'bool'],
  epoch: [6, 'string'],
  publications: [7, PUBLICATION, 'list'],
  recovered: [8, 'bool'],
  offset: [9, 'uint64'],
  positioned: [10, 'bool'],
  was_recovering: [12, 'bool'],
} as const;

const PUSH = {
  channel: [2, 'string'],
  pub: [4, PUBLICATION],
  join: [5, { info: [1, CLIENT_INFO] }],
  leave: [6, { info: [1, CLIENT_INFO] }],
  unsubscribe: [7, { code: [2, 'uint32'], reason: [3, 'string'] }],
  subscribe: [9, { recoverable: [1, 'bool'], epoch: [4, 'string'], offset: [5, 'uint64'], positioned: [6, 'bool'] }],
} as const;

export const REPLY = {
  id: [1, 'uint32'],
  error: [2, { code: [1, 'uint32'], message: [2, 'string'], temporary: [3, 'bool'] }],
  push: [4, PUSH],
  connect: [5, { ...CLIENT, subs: [6, SUBSCRIBE_RESULT, 'map'], ping: [7, 'uint32'], pong: [8, 'bool'] }],
  subscribe: [6, SUBSCRIBE_RESULT],
  unsubscribe: [7, {}],
  publish: [8, {}],
  presence: [9, { presence: [1, CLIENT_INFO, 'map'] }],
  presence_stats: [10, { num_clients: [1, 'uint32'], num_users: [2, 'uint32'] }],
  history: [11, { publications: [1, PUBLICATION, 'list'], epoch: [2, 'string'], offset: [3, 'uint64'] }],
  refresh: [14, CLIENT],
  sub_refresh: [15, EXPIRY],
} as const satisfies MessageSchema;

export type ProtocolCommand = MessageOf<typeof COMMAND>;
export type ProtocolReply = MessageOf<typeof REPLY>;
export type CommandOf<Name extends keyof ProtocolCommand> = NonNullable<ProtocolCommand[Name]>;
export type SubscribeResult = MessageOf<typeof SUBSCRIBE_RESULT>;
