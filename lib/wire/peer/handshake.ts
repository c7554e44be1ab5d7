/**
 * The handshake of two nodes on /v1/peer: the content of each message, and the settings that must be equal. It has four binary
 * WebSocket messages:
 *
 *   1. listener → dialer   hello                  magic, nonce, X25519 key
 *   2. dialer → listener   hello + introduction   its own nonce and key; then, encrypted: its identity and settings, and a
 *                                                 signature over the messages so far
 *   3. listener → dialer   introduction           encrypted too; its signature also covers message 2
 *   4. dialer → listener   go                     encrypted and empty: the dialer will use this link
 *
 * The encryption keys are derived from both X25519 keys and the secrets of the cluster, so a node without the secrets can
 * neither read nor write an introduction. The listener speaks first, so that the dialer's first message already proves that the
 * dialer knows the secrets: its encryption depends on the listener's fresh nonce, so it cannot be a replay. Until then the
 * listener reveals nothing about itself.
 */

import { LIMITS } from '../../base/limits.js';
import { isUint } from '../bytes.js';
import type { Generation } from '../ids.js';

export const PEER_PATH = '/v1/peer';
export const PEER_SUBPROTOCOL = 'halod.v1.peer';

/** The 2 is the version of the handshake. The messages after the handshake have versions of their own, see `WIRE_VERSIONS`. */
const MAGIC = new TextEncoder().encode('halod peer 2\n');
/** Every version of the handshake begins like this. */
const ANY_MAGIC = /^halod peer (\d{1,4})\n/;
const RELEASE = /^\d+\.\d+\.\d+[\w.+-]*$/;
const RELEASE_CHARS_MAX = 32;
/** The text of each refusal because of an incompatible release begins with this, which is how both sides recognise one. */
const OTHER_RELEASE = 'the other node runs ';
const NONCE_BYTES = 32;
const KEY_BYTES = 32;
const SIGNATURE_BYTES = 64;
/** WebSocket's limit for a close reason. */
const REASON_BYTES_MAX = 123;
/** The fields of an introduction before the optional `release`. */
const REQUIRED_FIELDS = 11;
const HELLO_BYTES = MAGIC.length + NONCE_BYTES + KEY_BYTES;

/** Why a node refuses or closes a link. The close reason is `code: text`. */
export type RefusalCode =
  | 'protocol'
  | 'secret'
  | 'differs' // the nodes have different settings
  | 'self' // both ends are the same node
  | 'superseded' // a later process of the same node is connected
  | 'copy' // an earlier process of the same node still answers
  | 'duplicate' // the nodes have another link
  | 'busy'
  | 'quarantined' // the other node broke the protocol repeatedly
  | 'timeout'
  | 'unneeded' // the link is no longer used
  | 'stranger' // the dialer found an unknown node at a member's address
  | 'stopping';

export interface Refusal {
  readonly code: RefusalCode;
  readonly text: string;
  /** `text` as the other node should read it, if that differs: "here" and "there" are swapped. */
  readonly textForPeer?: string;
}

export class HandshakeError extends Error {
  override readonly name = 'HandshakeError';
  readonly refusal: Refusal;

  constructor(code: RefusalCode, text: string, textForPeer?: string) {
    super(`${code}: ${text}`);
    this.refusal = { code, text, ...(textForPeer === undefined ? {} : { textForPeer }) };
  }
}

export interface Hello {
  readonly nonce: Uint8Array;
  /** Raw X25519 public key, generated for this handshake. */
  readonly ephemeralKey: Uint8Array;
}

/**
 * The version of the protocol between nodes, and that of `OLDEST_RELEASE`. The previous release is always supported, so that a
 * cluster can be upgraded node by node. Each change of a message between nodes raises `wire`, and the new form is sent only to
 * nodes that know it.
 */
export const WIRE_VERSIONS = { wire: 7, oldestWire: 6 } as const;

/** Settings that two nodes compare. Unless a comment below allows a difference, they must be equal. */
export interface ClusterSettings {
  /** See `WIRE_VERSIONS`. They may differ, but there must be a version that both nodes support. */
  readonly wire: number;
  readonly oldestWire: number;
  /** The version of the package, used only in error messages. Absent if the other node has sent no valid one. */
  readonly release?: string;
  readonly cluster: string;
  readonly slots: number;
  readonly copies: number;
  readonly acks: number;
  /** Version of the algorithm that computes the table, because another version would compute another table. */
  readonly table: number;
}

export interface Introduction extends ClusterSettings {
  /** Raw Ed25519 public key. */
  readonly key: Uint8Array;
  readonly generation: Generation;
  /** The URL that the node advertises. */
  readonly url: string;
}

export type Role = 'dialer' | 'listener';

export function encodeHello(hello: Hello): Uint8Array {
  return joinBytes(MAGIC, hello.nonce, hello.ephemeralKey);
}

/** Whether a link was refused because the two releases cannot work together. */
export function isOtherRelease({ code, text }: { readonly code: string; readonly text: string }): boolean {
  return code === 'differs' && text.startsWith(OTHER_RELEASE);
}

/** @throws HandshakeError `protocol`, or `differs` for the hello of another release */
export function decodeHello(bytes: Uint8Array): Hello {
  const version = ANY_MAGIC.exec(String.fromCharCode(...bytes.subarray(0, 16)))?.[1];
  if (version !== undefined && version !== '2') {
    const say = (here: string, there: string): string =>
      `${OTHER_RELEASE}another release of halod (handshake ${there}, here ${here}); upgrade the older one`;
    throw new HandshakeError('differs', say('2', version), say(version, '2'));
  }
  if (bytes.length !== HELLO_BYTES || !MAGIC.every((byte, i) => bytes[i] === byte))
    throw new HandshakeError('protocol', 'the other side is not a halod node');
  return {
    nonce: bytes.slice(MAGIC.length, MAGIC.length + NONCE_BYTES),
    ephemeralKey: bytes.slice(MAGIC.length + NONCE_BYTES),
  };
}

/** The first message of a dialer is its hello, followed by its encrypted introduction. */
export function splitHello(bytes: Uint8Array): { hello: Uint8Array; rest: Uint8Array } {
  return { hello: bytes.slice(0, HELLO_BYTES), rest: bytes.slice(HELLO_BYTES) };
}

/** Encodes an introduction without its signature. */
export function encodeIntroduction(introduction: Introduction): Uint8Array {
  const { wire, oldestWire, cluster, slots, copies, acks, table, key, generation, url } = introduction;
  // the eighth field is unused, but 1.0.0 requires a text there
  const fields = [wire, oldestWire, cluster, slots, copies, acks, table, '', [...key], generation, url];
  if (introduction.release !== undefined) fields.push(introduction.release);
  return new TextEncoder().encode(JSON.stringify(fields));
}

/**
 * The bytes that the signature covers. They include the role, so that an attacker cannot return a message to its sender.
 * `transcript`: a hash of everything sent before.
 */
export function signedBytes(role: Role, transcript: Uint8Array, introduction: Uint8Array): Uint8Array {
  return joinBytes(new TextEncoder().encode(`halod peer 2 ${role}\n`), transcript, introduction);
}

/** @throws HandshakeError `protocol` */
export function splitSignature(bytes: Uint8Array): { signature: Uint8Array; introduction: Uint8Array } {
  if (bytes.length <= SIGNATURE_BYTES) throw new HandshakeError('protocol', 'the introduction is too short');
  return { signature: bytes.slice(0, SIGNATURE_BYTES), introduction: bytes.slice(SIGNATURE_BYTES) };
}

/** @throws HandshakeError `protocol` */
export function decodeIntroduction(bytes: Uint8Array): Introduction {
  let value: unknown;
  try {
    value = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes));
  } catch {
    throw malformed();
  }
  // later versions may add fields
  if (!Array.isArray(value) || value.length < REQUIRED_FIELDS) throw malformed();
  const [wire, oldestWire, cluster, slots, copies, acks, table, , key, generation, url] = value as unknown[];
  if (typeof cluster !== 'string' || cluster.length > LIMITS.clusterNameBytesMax) throw malformed();
  if (typeof url !== 'string' || url.length > LIMITS.urlBytesMax) throw malformed();
  if (!Array.isArray(key) || key.length !== KEY_BYTES || !key.every((b) => isUint(b) && b < 256)) throw malformed();
  if (!isUint(wire) || !isUint(oldestWire)) throw malformed();
  if (!isUint(slots) || !isUint(copies) || !isUint(acks) || !isUint(table) || !isUint(generation)) throw malformed();
  const settings = { wire, oldestWire, cluster, slots, copies, acks, table };
  const release: unknown = value[REQUIRED_FIELDS];
  const hasRelease = typeof release === 'string' && release.length <= RELEASE_CHARS_MAX && RELEASE.test(release);
  return { ...settings, ...(hasRelease && { release }), key: Uint8Array.from(key as number[]), generation, url };
}

/** Says which setting differs, so that an operator knows what to change; null if the two nodes can work together. */
export function compareSettings(own: ClusterSettings, theirs: ClusterSettings): Refusal | null {
  if (theirs.wire < own.oldestWire || own.wire < theirs.oldestWire) {
    const say = (here: ClusterSettings, there: ClusterSettings): string =>
      `${OTHER_RELEASE}${describeRelease(there)}, this one ${describeRelease(here)}; upgrade one release at a time`;
    return { code: 'differs', text: say(own, theirs), textForPeer: say(theirs, own) };
  }
  for (const name of ['cluster', 'slots', 'copies', 'acks', 'table'] as const) {
    if (own[name] !== theirs[name]) {
      const what = name === 'table' ? 'version of the table' : `--${name}`;
      const [ours, others] = [JSON.stringify(own[name]), JSON.stringify(theirs[name])];
      const say = (here: string, there: string): string => `${what} is ${here} here and ${there} there`;
      return { code: 'differs', text: say(ours, others), textForPeer: say(others, ours) };
    }
  }
  return null;
}

/** The WebSocket close reason for a refusal, cut between characters if it is too long. */
export function refusalReason(refusal: Refusal): string {
  const reason = `${refusal.code}: ${refusal.textForPeer ?? refusal.text}`.slice(0, REASON_BYTES_MAX);
  const { read } = new TextEncoder().encodeInto(reason, new Uint8Array(REASON_BYTES_MAX));
  return reason.slice(0, read);
}

/** The reverse of `refusalReason`. The other side can send any reason, so the code may be unknown, or '' if there is none. */
export function parseCloseReason(reason: string): { readonly code: RefusalCode | ''; readonly text: string } {
  const colon = reason.indexOf(': ');
  if (colon <= 0) return { code: '', text: reason };
  return { code: reason.slice(0, colon) as RefusalCode, text: reason.slice(colon + 2) };
}

export function joinBytes(...parts: readonly Uint8Array[]): Uint8Array {
  const joined = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  let at = 0;
  for (const part of parts) {
    joined.set(part, at);
    at += part.length;
  }
  return joined;
}

function describeRelease({ release = 'a release', wire }: ClusterSettings): string {
  return `${release} (protocol ${wire})`;
}

function malformed(): HandshakeError {
  return new HandshakeError('protocol', 'the introduction is malformed');
}
