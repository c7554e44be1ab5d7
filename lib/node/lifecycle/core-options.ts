/** Derives the options of the core and of the links from those of the node. */

import { LIMITS } from '../../base/limits.js';
import { VERSION } from '../../base/version.js';
import { readChannelPatterns } from '../../config/channel-rules.js';
import { nodeUrlOf } from '../../config/node-url.js';
import type { NodeOptions } from '../../config/options.js';
import { labelledVersion } from '../../core/cluster/membership/deployment-label.js';
import { type MembershipOptions, TIMINGS } from '../../core/cluster/membership/options.js';
import { HISTORY_SHARE, SCALING_TIMES, type ScalingOptions } from '../../core/cluster/scaling/options.js';
import { digest64, TABLE_VERSION } from '../../core/cluster/table/table.js';
import type { CoreOptions } from '../../core/host/options.js';
import { CHANNELS_DEFAULTS, type ChannelsOptions } from '../../core/log/options.js';
import { NEWCOMER_MS } from '../../core/newcomer.js';
import { SOURCE_PREFIX } from '../../wire/names.js';
import { WIRE_VERSIONS } from '../../wire/peer/handshake.js';
import { channelRules } from '../disk/policy.js';
import type { Identity } from '../peers/identity.js';
import type { LocalNode } from '../peers/links/handshake.js';
import { homeSecret } from '../peers/links/home-secret.js';
import { NO_SECRET, stretchSecrets } from '../peers/links/link-cipher.js';
import { raisedMessageSize } from '../peers/settings/message-size.js';
import { connectionLimits, descriptorLimit } from '../process/net/descriptors.js';

/** The cluster asks for more nodes at this share of the clients that file descriptors allow, before any are refused. */
const CLIENTS_SHARE = 0.8;
/**
 * The internal channels in which sources (such as Kafka) and groups of workers store their positions as keys. They need
 * no history, and the app's limits must not apply to them.
 */
const SOURCE_CHANNELS_RULE = {
  pattern: `${SOURCE_PREFIX}*`,
  messages: 1,
  bytes: LIMITS.checkpointBytesMax,
  ageMs: 60_000,
  hasPresence: false,
  keys: LIMITS.keysMax,
  keyAge: null,
};

/** `sharesPort`: other processes may listen at `url` too. */
export function coreOptions(
  options: NodeOptions,
  identity: Identity,
  url: string,
  { sharesPort = false, isEmbedded = false } = {},
): CoreOptions {
  return {
    membership: {
      cluster: options.cluster,
      id: identity.id,
      key: identity.publicKey,
      generation: identity.generation,
      url,
      weight: options.weight,
      zone: options.zone || machineOf(url),
      version: labelledVersion(VERSION, options.deployment),
      ...seedsOf(options, url, sharesPort),
      bootstrap: options.bootstrap,
      timing: TIMINGS[options.preset],
    },
    // 0: each node gets its exact share of the slots, rounded
    table: { slots: options.slots, copies: options.copies, loadTolerance: 0 },
    channels: {
      ...CHANNELS_DEFAULTS,
      copies: options.copies,
      acks: options.acks,
      whenShort: options.whenShort,
      history: { messages: options.history, bytes: options.historyBytes, ageMs: options.historyAgeMs },
      rules: [SOURCE_CHANNELS_RULE, ...channelRules(options)],
      keyLimits: [SOURCE_CHANNELS_RULE, ...keyLimits(options)],
      historyBytesPerNode: options.historyMemory,
      fsync: options.fsync,
      fillBytesPerSecond: options.fillRate,
      // an app that blocks its event loop has no other node for its own calls
      mayWithdraw: !isEmbedded,
    },
    relay: options.relay,
    sessionsPerSecond: options.connectRate,
    channelsPerSession: options.clientChannels,
    messageSize: raisedMessageSize(options),
    clientsMax: connectionLimits(descriptorLimit()).clients,
    movesPerSecond: options.moveRate,
    tokenLifetimeMs: options.tokenLifetimeMs,
    newcomerMs: NEWCOMER_MS,
    drainTimeoutMs: options.drainTimeoutMs,
    scaling: scalingOf(options),
  };
}

/** The default zone. A cluster on the loopback address has one machine, and needs no name for it. */
function machineOf(url: string): string {
  const hostname = URL.canParse(url) ? new URL(url).hostname : '';
  if (['localhost', '127.0.0.1', '[::1]'].includes(hostname)) return '';
  return hostname.length <= LIMITS.zoneBytesMax ? hostname : digest64(hostname);
}

function keyLimits({ channels, keys }: NodeOptions): ChannelsOptions['keyLimits'] {
  return [...readChannelPatterns(channels), { pattern: '*', keys }];
}

function scalingOf({ preset, targetClients, targetCpu, targetTraffic, historyMemory }: NodeOptions): ScalingOptions {
  const clientsMax = Math.ceil(CLIENTS_SHARE * connectionLimits(descriptorLimit()).clients);
  const clients = Math.min(targetClients, clientsMax);
  const history = HISTORY_SHARE * historyMemory;
  return { ...SCALING_TIMES[preset], targets: { clients, cpu: targetCpu / 100, traffic: targetTraffic, history } };
}

/**
 * The URLs of the seeds. If this node has TLS, seeds without a scheme get https. The node's own URL is left out, unless
 * it may also lead to other nodes: an advertised URL may be a load balancer's, and workers find each other at the port
 * that they share.
 */
function seedsOf(
  { seeds, tlsCert, advertise }: NodeOptions,
  url: string,
  sharesPort: boolean,
): Pick<MembershipOptions, 'seeds' | 'omitsOwnSeed'> {
  const urls = new Set(seeds.map((seed) => nodeUrlOf(seed, tlsCert !== '')));
  const isOwnSeed = urls.size > 0 && urls.has(nodeUrlOf(url));
  if (isOwnSeed) urls.delete(nodeUrlOf(url));
  if (sharesPort || (isOwnSeed && advertise !== '')) return { seeds: [...urls, url] };
  return { seeds: [...urls], omitsOwnSeed: isOwnSeed };
}

export function localNode(
  options: NodeOptions,
  identity: Identity,
  url: string,
  secrets: readonly Uint8Array[],
): LocalNode {
  const { cluster, slots, copies, acks, clusterSecret } = options;
  const settings = {
    ...WIRE_VERSIONS,
    release: VERSION,
    cluster,
    slots,
    copies,
    acks,
    table: TABLE_VERSION,
  };
  const usesHomeSecret = clusterSecret.length + options.apiKey.length === 0 && !options.insecure;
  return { identity, settings, url, secrets, isEncrypted: clusterSecret.length > 0, usesHomeSecret };
}

/** The secrets for the handshake, one for each pair of a cluster secret and an API key. A dialer tries them in this order. */
export function linkSecrets(options: NodeOptions, warn?: (text: string) => void): Uint8Array[] {
  const { clusterSecret, apiKey, cluster, insecure, seeds } = options;
  if (clusterSecret.length + apiKey.length === 0) {
    const own = homeSecret((why) => {
      if (seeds.length > 0 && !insecure)
        warn?.(
          `this node cannot join others without --cluster-secret, because it cannot share a secret in its user's home: ${why}`,
        );
    });
    return insecure ? [NO_SECRET, own] : [own];
  }
  const secrets = clusterSecret.length === 0 ? [''] : clusterSecret;
  const keys = apiKey.length === 0 ? [''] : apiKey;
  return secrets.flatMap((secret) => keys.map((key) => stretchSecrets(secret, key, cluster)));
}
