/**
 * Limited keys, which `halod key` derives from the API key: `halod_RIGHTS.SIGNATURE`, both parts in base64url. The signature is an
 * HMAC with the API key, so nodes store nothing, and a key with other rights cannot be made from a limited one.
 */
import { createHmac } from 'node:crypto';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { isOfSource } from '../../../core/delivery/grants.js';
import { checkGroupName } from '../../../core/features/groups/names.js';
import { checkChannel } from '../../../wire/names.js';

export type RightKind = 'metrics' | 'inspect' | 'publish' | 'read' | 'group';

/** The patterns or names of each kind: `read:a*` gives `read: ['a*']`, and `metrics` gives `metrics: ['']`. */
export type Rights = Readonly<Record<RightKind, readonly string[]>>;

const FORM = /^halod_([\w-]+)\.[\w-]{43}$/;
const RIGHT = /^(?:(metrics|inspect)|(publish|read|group):(.+))$/s;

/** @throws HalodError if a right is not valid, or the key would be too long for a header */
export function deriveKey(apiKey: string, rights: readonly string[]): string {
  for (const right of rights) checkRight(right);
  const key = signedKey(apiKey, Buffer.from([...new Set(rights)].join('\n')).toString('base64url'));
  if (key.length <= LIMITS.tokenBytesMax) return key;
  throw new HalodError('too-large', `the key would be longer than ${LIMITS.tokenBytesMax} characters; use patterns`);
}

/** The encoded rights, if the text looks like a limited key. To verify them, compare the text with `signedKey`. */
export function claimOf(text: string): string | undefined {
  return text.length > LIMITS.tokenBytesMax ? undefined : FORM.exec(text)?.[1];
}

export function signedKey(apiKey: string, encodedRights: string): string {
  // the prefix has a space, so that no signature is valid for a JWT if the API key is also the token secret
  return `halod_${encodedRights}.${createHmac('sha256', apiKey).update(`halod key ${encodedRights}`).digest('base64url')}`;
}

/** Skips unknown rights, which a later release may have added. */
export function rightsOf(encodedRights: string): Rights {
  const rights: Record<RightKind, string[]> = { metrics: [], inspect: [], publish: [], read: [], group: [] };
  for (const right of Buffer.from(encodedRights, 'base64url').toString().split('\n')) {
    const [, kindWithoutSubject, kind = kindWithoutSubject, subject = ''] = RIGHT.exec(right) ?? [];
    if (kind !== undefined) rights[kind as RightKind].push(subject);
  }
  return rights;
}

function checkRight(right: string): void {
  const [match, , kind, subject = ''] = RIGHT.exec(right) ?? [];
  if (match === undefined) {
    const rights = 'metrics, inspect, publish:PATTERN, read:PATTERN and group:NAME';
    throw new HalodError('bad-request', `${JSON.stringify(right)} is not a right; the rights are ${rights}`);
  }
  if (kind === 'group') checkGroupName(subject);
  else if (kind !== undefined) checkChannel(subject);
  if (isOfSource(subject)) throw new HalodError('bad-request', `only the nodes use the channel ${subject}`);
}
