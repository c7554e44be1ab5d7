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
/** Only 1.0.0-rc.1 speaks wire version 1. rc.2 and rc.3 can link both with rc.1 and with this release. */
const UPGRADE_FROM_WIRE_1 = 'upgrade all nodes to 1.0.0-rc.2 or 1.0.0-rc.3 first';
const PEER_HAS_WIRE_1 = `${OTHER_RELEASE}1.0.0-rc.1, which is too old for this release; ${UPGRADE_FROM_WIRE_1}`;
/** How a listener of 1.0.0-rc.1 refuses this node: "this node supports protocol versions 2 to 4, the other one 1 to 1; …". */
const REFUSED_BY_WIRE_1 = /, the other (one )?1 to 1\b/;
const NONCE_BYTES = 32;
const KEY_BYTES = 32;
const SIGNATURE_BYTES = 64;
/** SHA-256 in base64. */
const DIGEST_CHARS_MAX = 44;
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

/** Before this version, a node stops when it meets a later process with its identity, so that one must be let in. */
export const WIRE_WITH_COPY_REFUSAL = 5;

export interface Refusal {
  readonly code: RefusalCode;
  readonly text: string;
  /** `text` as the other node should read it, if that differs: "here" and "there" are swapped. */
  readonly textForPeer?: string;
}

export const LARGE_MESSAGES_REFUSAL: Refusal = {
  code: 'differs',
  text: `${OTHER_RELEASE}a release that cannot store this cluster's messages above 64 KiB; upgrade it`,
  textForPeer: `${OTHER_RELEASE}a later release, and its cluster has messages above 64 KiB; upgrade this node`,
};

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
 * The version of the protocol between nodes, and the oldest version that this release still supports. That includes at least the
 * previous release, so that a cluster can be upgraded node by node. Each change of a message between nodes raises `wire`, and
 * the new form is sent only to nodes that know it.
 */
export const WIRE_VERSIONS = { wire: 6, oldestWire: 2 } as const;
/** Nodes of this version or a later one read the parts `summary`, `survivors` and `ids` of a push. */
export const WIRE_WITH_SUMMARY = 3;
/** Nodes of this version or a later one read `slackMs` in a push. */
export const WIRE_WITH_SLACK = 3;
/** Nodes of an earlier version do not know hidden values of keys, and would show them to readers. */
export const WIRE_WITH_HIDDEN_VALUES = 3;
/** The first version with the message `fault`. */
export const WIRE_WITH_FAULT_REPORTS = 4;
/** The first version with the messages `cover-ask` and `cover-grant`. */
export const WIRE_WITH_COVER = 4;

/** Settings that two nodes compare. Unless a comment below allows a difference, they must be equal. */
export interface ClusterSettings {
  /** See `WIRE_VERSIONS`. They may differ, but there must be a version that both nodes support. */
  readonly wire: number;
  readonly oldestWire: number;
  /** The version of the package, used only in error messages. Releases up to 1.0.0-rc.1 do not send it. */
  readonly release?: string;
  readonly cluster: string;
  readonly slots: number;
  readonly copies: number;
  readonly acks: number;
  /** Version of the algorithm that computes the table, because another version would compute another table. */
  readonly table: number;
  /** A digest of the history limits, which may differ. Since wire version 4, the limits themselves follow (announcement.ts). */
  readonly retention: string;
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

/** The magic of release 0.1.0, and a fixed nonce that tells later releases that the sender is only probing for 0.1.0. */
const PROBE = new TextEncoder().encode(`halod peer 1\n${'is this 0.1.0?'.padEnd(32)}`);

/** A hello in the format of release 0.1.0, whose listener stays silent until it has received one. */
export function encodeFirstHello(ephemeralKey: Uint8Array): Uint8Array {
  return joinBytes(PROBE, ephemeralKey);
}

/** The refusal for a hello of another version of the handshake; null for this version, for a `PROBE`, and for other bytes. */
export function refusalOfOtherHello(bytes: Uint8Array): Refusal | null {
  const version = ANY_MAGIC.exec(String.fromCharCode(...bytes.subarray(0, 16)))?.[1];
  const isProbe = PROBE.every((byte, i) => bytes[i] === byte);
  if (version === undefined || version === '2' || isProbe) return null;
  const text =
    version === '1'
      ? 'halod 0.1.0, which cannot work with this release; stop all nodes of 0.1.0 before you start the new ones'
      : `a later release of halod (handshake ${version}, here 2); upgrade this node`;
  const textForPeer = `${OTHER_RELEASE}another release of halod (handshake 2, here ${version})`;
  return { code: 'differs', text: OTHER_RELEASE + text, textForPeer };
}

/** Whether a link was refused because the two releases cannot work together. */
export function isOtherRelease({ code, text }: { readonly code: string; readonly text: string }): boolean {
  return code === 'differs' && text.startsWith(OTHER_RELEASE);
}

/** @throws HandshakeError `protocol`, or `differs` for the hello of another release */
export function decodeHello(bytes: Uint8Array): Hello {
  const refusal = refusalOfOtherHello(bytes);
  if (refusal !== null) throw new HandshakeError(refusal.code, refusal.text, refusal.textForPeer);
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
  const { wire, oldestWire, cluster, slots, copies, acks, table, retention, key, generation, url } = introduction;
  const fields = [wire, oldestWire, cluster, slots, copies, acks, table, retention, [...key], generation, url];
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
  const [wire, oldestWire, cluster, slots, copies, acks, table, retention, key, generation, url] = value as unknown[];
  if (typeof cluster !== 'string' || cluster.length > LIMITS.clusterNameBytesMax) throw malformed();
  if (typeof retention !== 'string' || retention.length > DIGEST_CHARS_MAX) throw malformed();
  if (typeof url !== 'string' || url.length > LIMITS.urlBytesMax) throw malformed();
  if (!Array.isArray(key) || key.length !== KEY_BYTES || !key.every((b) => isUint(b) && b < 256)) throw malformed();
  if (!isUint(wire) || !isUint(oldestWire)) throw malformed();
  if (!isUint(slots) || !isUint(copies) || !isUint(acks) || !isUint(table) || !isUint(generation)) throw malformed();
  const settings = { wire, oldestWire, cluster, slots, copies, acks, table, retention };
  const release: unknown = value[REQUIRED_FIELDS];
  const hasRelease = typeof release === 'string' && release.length <= RELEASE_CHARS_MAX && RELEASE.test(release);
  return { ...settings, ...(hasRelease && { release }), key: Uint8Array.from(key as number[]), generation, url };
}

/** Says which setting differs, so that an operator knows what to change; null if the two nodes can work together. */
export function compareSettings(own: ClusterSettings, theirs: ClusterSettings): Refusal | null {
  if (theirs.wire === 1) {
    const textForPeer = `${OTHER_RELEASE}${describeRelease(own)}; ${UPGRADE_FROM_WIRE_1}`;
    return { code: 'differs', text: PEER_HAS_WIRE_1, textForPeer };
  }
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
  const code = reason.slice(0, colon) as RefusalCode;
  const text = reason.slice(colon + 2);
  // a listener refuses before it introduces itself, so only its wording shows that it runs 1.0.0-rc.1
  return { code, text: code === 'differs' && REFUSED_BY_WIRE_1.test(text) ? PEER_HAS_WIRE_1 : text };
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
