/**
 * What a node tells each peer about the settings that may differ between nodes. It is the first frame on a link, so that the peer
 * has it before any message, and it is sent again when it changes. It is JSON, so a later release may add fields.
 */

import { LIMITS } from '../../base/limits.js';
import type { Generation, NodeId } from '../ids.js';
import { fail, list, text, uint } from './fields.js';

/** The first byte of such a frame. No other frame begins with it, because MessagePack never uses it. */
export const ANNOUNCEMENT_MARK = 0xc1;

const DIGEST_BYTES_MAX = 64;
const NODE_ID_BYTES_MAX = 64;

/** The retention of the channels that match the pattern. */
export interface RetentionRule {
  readonly pattern: string;
  readonly messages: number;
  readonly bytes: number;
  readonly ageMs: number;
  /** Null if keys do not expire. */
  readonly keyAgeMs: number | null;
}

/** The retention that the options of one node ask for. */
export interface RetentionPolicy {
  /** The digest of the rules; '' if it is unknown. */
  readonly digest: string;
  /** The first rule that matches applies, and the last has the pattern `*`. Null if the rules are unknown. */
  readonly rules: readonly RetentionRule[] | null;
}

export interface MemberPolicy {
  readonly id: NodeId;
  readonly generation: Generation;
  /** '' if the member shares its URL with others. */
  readonly url: string;
  /** For how much longer the policy counts if the member is not seen again. */
  readonly validMs: number;
  /** Not the policy itself, but its index in `MemberPolicies.policies`, because most members have the same one. */
  readonly policy: number;
}

export interface MemberPolicies {
  readonly policies: readonly RetentionPolicy[];
  readonly members: readonly MemberPolicy[];
}

/** `members` has the sender and all members that it remembers. */
export interface Announcement extends MemberPolicies {
  /** The other settings, by the name of their flag. Each has one digest of its value, or one for each of its secrets. */
  readonly settings: Readonly<Record<string, readonly string[]>>;
  /** The sender's `--history-memory`. 1.0.0 does not send it. */
  readonly historyMemory?: number;
  /** The cluster may have messages above 64 KiB, so each client needs a longer queue. */
  readonly hasLargeMessages?: boolean;
  /** The sender has a listener or a webhook for the event `unreached`, so all nodes have to look for such messages. */
  readonly wantsUnreached?: boolean;
}

export function encodeAnnouncement(announcement: Announcement): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(announcement));
}

/** @throws Error if the bytes are malformed */
export function decodeAnnouncement(bytes: Uint8Array): Announcement {
  const value = fieldsOf(JSON.parse(new TextDecoder().decode(bytes)));
  const settings = Object.entries(fieldsOf(value['settings'])).map(([name, digests]) => [
    name,
    list(digests).map((digest) => text(digest, DIGEST_BYTES_MAX)),
  ]);
  const large = value['hasLargeMessages'] === true && { hasLargeMessages: true };
  const unreached = value['wantsUnreached'] === true && { wantsUnreached: true };
  const memory = 'historyMemory' in value && { historyMemory: uint(value['historyMemory']) };
  return { ...readMemberPolicies(value), settings: Object.fromEntries(settings), ...memory, ...large, ...unreached };
}

/** @throws Error if the value is malformed */
export function readMemberPolicies(value: unknown): MemberPolicies {
  const policies = list(fieldsOf(value)['policies']).map(readPolicy);
  const members = list(fieldsOf(value)['members']).map((member) => {
    const { id, generation, url, validMs, policy } = fieldsOf(member);
    if (uint(policy) >= policies.length) fail('index of a policy');
    return {
      id: text(id, NODE_ID_BYTES_MAX) as NodeId,
      generation: uint(generation),
      url: text(url, LIMITS.urlBytesMax),
      validMs: uint(validMs),
      policy: uint(policy),
    };
  });
  return { policies, members };
}

/** A policy has the rules of `--channels`, and one more for all other channels. @throws Error if the value is malformed */
export function readPolicy(value: unknown): RetentionPolicy {
  const fields = fieldsOf(value);
  const rules = fields['rules'] === null ? null : list(fields['rules'], LIMITS.channelRulesMax + 1).map(readRule);
  if (rules !== null && rules.at(-1)?.pattern !== '*') fail('last rule');
  return { digest: text(fields['digest'], DIGEST_BYTES_MAX), rules };
}

function readRule(value: unknown): RetentionRule {
  const { pattern, messages, bytes, ageMs, keyAgeMs } = fieldsOf(value);
  return {
    pattern: text(pattern, LIMITS.peerFrameBytesMax),
    messages: uint(messages),
    bytes: uint(bytes),
    ageMs: uint(ageMs),
    keyAgeMs: keyAgeMs === null ? null : uint(keyAgeMs),
  };
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) fail('object');
  return value as Record<string, unknown>;
}
