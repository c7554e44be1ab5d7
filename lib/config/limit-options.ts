/** Limits on the size of messages, on how fast a node accepts clients, and on what a single user, a single IP address or all slow clients may use. */
import { LIMITS } from '../base/limits.js';
import { integer, MiB, option } from './kinds.js';

export const LIMIT_OPTIONS = [
  option('messageSize', {
    kind: { type: 'bytes', min: LIMITS.dataBytesMax, max: LIMITS.largeDataBytesMax },
    default: LIMITS.dataBytesMax,
    help: 'largest data of one message, up to 1MB; the default of --history-bytes is 16 times this; set it on all nodes',
  }),
  option('connectRate', {
    kind: integer(1, 100_000),
    default: 6_000,
    help: 'new clients per second that this node accepts; the rest wait in a queue',
  }),
  option('userConnections', {
    kind: integer(0, LIMITS.connectionsMax),
    default: 1_000,
    help: 'open connections per user; 0 for no limit',
  }),
  option('userConnectRate', {
    kind: integer(0, LIMITS.connectionsMax),
    default: 100,
    help: 'new connections per second from one user; 0 for no limit',
  }),
  option('userMessageRate', {
    kind: integer(0, 1_000_000),
    default: 1_000,
    help: 'messages and requests per second from one user; 0 for no limit',
  }),
  option('userByteRate', {
    kind: { type: 'bytes', min: 0, max: 1_024 * MiB },
    default: 2 * MiB,
    help: 'bytes per second from one user; 0 for no limit',
  }),
  option('addressConnections', {
    kind: integer(0, LIMITS.connectionsMax),
    default: 5_000,
    help: 'open connections per IP address; 0 for no limit',
  }),
  option('addressConnectRate', {
    kind: integer(0, LIMITS.connectionsMax),
    default: 500,
    help: 'new connections per second from one IP address; 0 for no limit',
  }),
  option('addressMessageRate', {
    kind: integer(0, 1_000_000),
    default: 10_000,
    help: 'messages and requests per second from one IP address; 0 for no limit',
  }),
  option('addressByteRate', {
    kind: { type: 'bytes', min: 0, max: 1_024 * MiB },
    default: 16 * MiB,
    help: 'bytes per second from one IP address; 0 for no limit',
  }),
  option('trustProxy', {
    placeholder: 'NETWORK',
    kind: { type: 'list', itemsMax: 64 },
    default: [],
    help: 'trust X-Forwarded-For from proxies in this network: an address, 10.0.0.0/8, loopback or private; repeatable',
  }),
  option('clientChannels', {
    kind: integer(1, LIMITS.clientChannelsMax),
    default: LIMITS.channelsPerSession,
    help: `subscriptions per connection, up to ${LIMITS.clientChannelsMax}; also raise clientChannels in connect()`,
  }),
  option('clientMemory', {
    kind: { type: 'bytes', min: 8 * MiB, max: 64 * 1_024 * MiB },
    default: 256 * MiB,
    help: 'memory for all client buffers; when it is full, the clients that use the most are disconnected; less by default below 2 GiB of memory',
  }),
];
