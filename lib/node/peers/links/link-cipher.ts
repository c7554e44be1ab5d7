/**
 * Authenticated encryption for a link: one AES-256-GCM key for each direction, with a counter as nonce. So decryption fails
 * once a frame has been repeated, reordered, dropped or changed. Keys are derived from a fresh X25519 exchange, the
 * cluster secret and the API key. Without a cluster secret, only the handshake is encrypted.
 */
import {
  createCipheriv,
  createDecipheriv,
  createHash,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  hkdfSync,
  type KeyObject,
  scryptSync,
} from 'node:crypto';
import { HandshakeError, type Role } from '../../../wire/peer/handshake.js';

const TAG_BYTES = 16;
/** What precedes the 32 bytes of an X25519 public key in its DER encoding. */
const X25519_DER_HEADER = Buffer.from('302a300506032b656e032100', 'hex');

/** What nodes with `--insecure` prove to each other. */
export const NO_SECRET: Uint8Array = new Uint8Array(32);

export interface EphemeralKeys {
  readonly publicKey: Uint8Array;
  readonly privateKey: KeyObject;
}

/**
 * Derives key material from the secrets that a node must know to join: the cluster secret and the API key. Apps send the API key
 * to every node, so a node that could join without the key would learn it from them. This is slow on purpose (50 ms, at each
 * start), so that guessing secrets from a recorded handshake is expensive.
 */
export function stretchSecrets(clusterSecret: string, apiKey: string, cluster: string): Uint8Array {
  const secrets = JSON.stringify([clusterSecret, apiKey]);
  return scryptSync(secrets, `halod cluster ${cluster}`, 32, { N: 16_384, r: 8, p: 1 });
}

export function makeEphemeralKeys(): EphemeralKeys {
  const { publicKey, privateKey } = generateKeyPairSync('x25519');
  return { publicKey: publicKey.export({ format: 'der', type: 'spki' }).subarray(-32), privateKey };
}

export function hashTranscript(...parts: readonly Uint8Array[]): Uint8Array {
  const hash = createHash('sha256');
  for (const part of parts) hash.update(part);
  return hash.digest();
}

/**
 * The X25519 secret that both sides compute, each from its own private key and the other's public key.
 * @throws HandshakeError `protocol` for an invalid public key
 */
export function computeSharedSecret(own: EphemeralKeys, otherPublicKey: Uint8Array): Uint8Array {
  try {
    const key = Buffer.concat([X25519_DER_HEADER, otherPublicKey]);
    const publicKey = createPublicKey({ key, format: 'der', type: 'spki' });
    return diffieHellman({ privateKey: own.privateKey, publicKey });
  } catch {
    throw new HandshakeError('protocol', 'the key in the hello is not an X25519 key');
  }
}

export class LinkCipher {
  readonly #sealKey: Buffer;
  readonly #openKey: Buffer;
  readonly #sealNonce = Buffer.alloc(12);
  readonly #openNonce = Buffer.alloc(12);
  #sealedFrames = 0;
  #openedFrames = 0;

  constructor(role: Role, ecdhSecret: Uint8Array, transcript: Uint8Array, stretchedSecrets: Uint8Array) {
    const secrets = Buffer.concat([ecdhSecret, stretchedSecrets]);
    // the 2 is the version of the handshake
    const keys = Buffer.from(hkdfSync('sha256', secrets, transcript, 'halod peer 2 keys', 64));
    const [fromDialer, fromListener] = [keys.subarray(0, 32), keys.subarray(32)];
    this.#sealKey = role === 'dialer' ? fromDialer : fromListener;
    this.#openKey = role === 'dialer' ? fromListener : fromDialer;
  }

  seal(bytes: Uint8Array): Uint8Array {
    writeCounter(this.#sealNonce, this.#sealedFrames++);
    const cipher = createCipheriv('aes-256-gcm', this.#sealKey, this.#sealNonce, { authTagLength: TAG_BYTES });
    const sealed = cipher.update(bytes);
    cipher.final();
    return Buffer.concat([sealed, cipher.getAuthTag()]);
  }

  /** Decrypts the next frame; null if the bytes are anything else. */
  open(bytes: Uint8Array): Uint8Array | null {
    if (bytes.length < TAG_BYTES) return null;
    writeCounter(this.#openNonce, this.#openedFrames++);
    const decipher = createDecipheriv('aes-256-gcm', this.#openKey, this.#openNonce, { authTagLength: TAG_BYTES });
    decipher.setAuthTag(bytes.subarray(bytes.length - TAG_BYTES));
    try {
      const opened = decipher.update(bytes.subarray(0, bytes.length - TAG_BYTES));
      decipher.final();
      return opened;
    } catch {
      return null;
    }
  }
}

/** The counter has 6 bytes, which last for almost 9 years at a million frames per second. */
function writeCounter(nonce: Buffer, counter: number): void {
  nonce.writeUIntBE(counter, 6, 6);
}
