/** The settings besides retention that should be equal on all nodes, and how they are compared without being revealed. */
import { createHash, scrypt } from 'node:crypto';
import { readChannelPatterns } from '../../../config/channel-rules.js';
import { type NodeOptions, OPTIONS } from '../../../config/options.js';
import { readSockets } from '../../../config/sockets.js';
import type { Announcement } from '../../../wire/peer/announcement.js';

/** URLs are secret too, because they may contain a password. */
const SECRET: readonly string[] = [
  'clusterSecret',
  'apiKey',
  'tokenSecret',
  'tokenJwks',
  'authUrl',
  'publishUrl',
  'eventsUrl',
  'eventsSecret',
];
const PLAIN: readonly string[] = [
  'tokenAudience',
  'tokenIssuer',
  'tokenLifetimeMs',
  'tokenRequireChannels',
  'authSubscriptions',
  'anonymous',
  'usersMay',
  'origins',
  'insecure',
  'mutualTls',
  'fsync',
  'fillRate',
  'preset',
  'whenShort',
  'keys',
  'messageSize',
  'channels',
  'sources',
  'sockets',
  'centrifugo',
];
const COMPARED = OPTIONS.filter(({ key }) => SECRET.includes(key) || PLAIN.includes(key));
const DIGEST_BYTES = 12;

/** The flags of these settings, without their dashes. */
export const COMPARED_NAMES: readonly string[] = COMPARED.map(({ name }) => name);

/** Secrets are hashed as slowly as for the handshake, one at a time, so that even a member cannot test guesses quickly. */
export async function digestsOf(options: NodeOptions): Promise<Announcement['settings']> {
  const digests: Record<string, string[]> = {};
  for (const { key, name } of COMPARED) {
    const value = comparedPartOf(options, key as keyof NodeOptions);
    const values = Array.isArray(value) ? value.map(String) : [String(value)];
    digests[name] = [];
    if (PLAIN.includes(key)) digests[name].push(hash(JSON.stringify([...new Set(values)].sort())));
    else
      for (const secret of values) if (secret) digests[name].push(await stretch(secret, `${name} ${options.cluster}`));
  }
  return digests;
}

/** Leaves out the addresses of services, which may differ between machines, and retention, which is compared separately. */
function comparedPartOf(options: NodeOptions, key: keyof NodeOptions): unknown {
  if (key === 'sockets') return [...readSockets(options.sockets).keys()];
  if (key === 'sources') return options.sources.map(({ name, channel }) => JSON.stringify([name, channel]));
  if (key === 'anonymous') return options.anonymous ?? false;
  if (key !== 'channels') return options[key];
  return readChannelPatterns(options.channels)
    .filter(({ keys, presence }) => keys !== undefined || presence !== undefined)
    .map(({ pattern, keys, presence }) => JSON.stringify([pattern, keys, presence]));
}

/** `rotating`: one node has all secrets of the other and more, as in each step of a rotation. */
export function compareDigests(own: readonly string[], theirs: readonly string[]): 'same' | 'rotating' | 'different' {
  const [a, b] = [new Set(own), new Set(theirs)];
  const shared = [...a].filter((digest) => b.has(digest)).length;
  if (shared === a.size && shared === b.size) return 'same';
  return shared > 0 && shared === Math.min(a.size, b.size) ? 'rotating' : 'different';
}

function hash(text: string): string {
  return createHash('sha256').update(text).digest().toString('base64url', 0, DIGEST_BYTES);
}

function stretch(secret: string, salt: string): Promise<string> {
  return new Promise((resolve, reject) => {
    scrypt(secret, `halod setting ${salt}`, DIGEST_BYTES, (error, key) =>
      error ? reject(error) : resolve(key.toString('base64url')),
    );
  });
}
