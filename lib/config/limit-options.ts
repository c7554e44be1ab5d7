/** Limits on how fast a node accepts clients, and on what a single user, a single IP address or all slow clients may use. */
import { LIMITS } from '../base/limits.js';
import { integer, MiB, option } from './kinds.js';

export const LIMIT_OPTIONS = [
  option('connectRate', {
    kind: integer(1, 100_000),
    default: 6_000,
    help: 'clients a second that this node accepts; the others wait in a queue',
  }),
  option('userConnections', {
    kind: integer(0, LIMITS.connectionsMax),
    default: 1_000,
    help: 'open connections of one user on this node; 0 sets no limit',
  }),
  option('userConnectRate', {
    kind: integer(0, LIMITS.connectionsMax),
    default: 100,
    help: 'new connections a second from one user, with bursts of ten times as many; 0 sets no limit',
  }),
  option('userMessageRate', {
    kind: integer(0, 1_000_000),
    default: 1_000,
    help: 'messages and requests a second from one user, with bursts of twice as many; 0 sets no limit',
  }),
  option('userByteRate', {
    kind: { type: 'bytes', min: 0, max: 1_024 * MiB },
    default: 2 * MiB,
    help: 'bytes a second from one user, with bursts of twice as many; 0 sets no limit',
  }),
  option('addressConnections', {
    kind: integer(0, LIMITS.connectionsMax),
    default: 5_000,
    help: 'open connections of one address on this node; 0 sets no limit',
  }),
  option('addressConnectRate', {
    kind: integer(0, LIMITS.connectionsMax),
    default: 500,
    help: 'new connections a second from one address, with bursts of ten times as many; 0 sets no limit',
  }),
  option('addressMessageRate', {
    kind: integer(0, 1_000_000),
    default: 10_000,
    help: 'messages and requests a second from one address, with bursts of twice as many; 0 sets no limit',
  }),
  option('addressByteRate', {
    kind: { type: 'bytes', min: 0, max: 1_024 * MiB },
    default: 16 * MiB,
    help: 'bytes a second from one address, with bursts of twice as many; 0 sets no limit',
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
    help: `channels that one connection may read besides its user's own, up to ${LIMITS.clientChannelsMax}; raise clientChannels of connect() too`,
  }),
  option('clientMemory', {
    kind: { type: 'bytes', min: 8 * MiB, max: 64 * 1_024 * MiB },
    default: 256 * MiB,
    help: 'memory for data that clients have not read yet or not finished sending; when it is used up, those that use most of it are disconnected',
  }),
];
