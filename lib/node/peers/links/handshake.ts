/**
 * One side of the handshake between two nodes, without a socket. See wire/peer/handshake.ts for the messages. The result is the
 * verified introduction of the other node and the cipher for the link, or a HandshakeError with the reason.
 */
import { randomBytes } from 'node:crypto';
import { LIMITS } from '../../../base/limits.js';
import type { NodeId } from '../../../wire/ids.js';
import {
  type ClusterSettings,
  compareSettings,
  decodeHello,
  decodeIntroduction,
  encodeHello,
  encodeIntroduction,
  HandshakeError,
  type Introduction,
  joinBytes,
  type Role,
  signedBytes,
  splitHello,
  splitSignature,
} from '../../../wire/peer/handshake.js';
import type { Identity } from '../identity.js';
import { idOfKey, verifySignature } from '../identity.js';
import { computeSharedSecret, hashTranscript, LinkCipher, makeEphemeralKeys } from './link-cipher.js';

export interface LocalNode {
  readonly identity: Identity;
  readonly settings: ClusterSettings;
  readonly url: string;
  /**
   * Made by `stretchSecrets`, one from each pair of a cluster secret and an API key. A listener accepts all of them, and a dialer
   * uses one, so that secrets can be replaced with a rolling restart.
   */
  readonly secrets: readonly Uint8Array[];
  /** Whether frames are encrypted after the handshake too. True if there is a cluster secret. */
  readonly isEncrypted: boolean;
  /** The node proves only the secret in its user's home, because its options give it none. */
  readonly usesHomeSecret?: boolean;
}

export interface LinkPeer extends Introduction {
  readonly id: NodeId;
}

export type HandshakeStep =
  /** The dialer must send `bytes`, its answer to the listener's hello. */
  | { readonly type: 'reply'; readonly bytes: Uint8Array }
  /** The dialer has verified the listener. It must call `accept()` or close the connection. */
  | { readonly type: 'listener-verified'; readonly peer: LinkPeer }
  /** The listener has verified the dialer. It must send `bytes` or close the connection. */
  | { readonly type: 'dialer-verified'; readonly peer: LinkPeer; readonly bytes: Uint8Array }
  /** The dialer has accepted the link. */
  | { readonly type: 'complete'; readonly peer: LinkPeer };

/** `at`: the message that comes next. `transcript`: the hash of all earlier messages, which each side signs. */
type HandshakeState =
  | { readonly at: 'hello' }
  /** Only for a dialer. */
  | { readonly at: 'introduction'; readonly cipher: LinkCipher; readonly transcript: Uint8Array }
  | { readonly at: 'acceptance'; readonly cipher: LinkCipher; readonly peer: LinkPeer }
  | { readonly at: 'done'; readonly cipher: LinkCipher };

export class Handshake {
  readonly #role: Role;
  readonly #self: LocalNode;
  readonly #dialerSecret: Uint8Array;
  readonly #ephemeral = makeEphemeralKeys();
  /** A listener sends it as its first message. */
  readonly hello: Uint8Array;
  #state: HandshakeState = { at: 'hello' };

  constructor(role: Role, self: LocalNode, secretIndex = 0) {
    this.#role = role;
    this.#self = self;
    this.#dialerSecret = self.secrets[secretIndex]!;
    this.hello = encodeHello({ nonce: randomBytes(32), ephemeralKey: this.#ephemeral.publicKey });
  }

  /** Encrypts the link. Only available after the last step. */
  get cipher(): LinkCipher {
    if (this.#state.at !== 'done') throw new Error('the handshake is not over');
    return this.#state.cipher;
  }

  /** @throws HandshakeError */
  receive(bytes: Uint8Array): HandshakeStep {
    if (bytes.length > LIMITS.handshakeBytesMax)
      throw new HandshakeError('protocol', 'a handshake message is too large');
    const state = this.#state;
    switch (state.at) {
      case 'hello':
        return this.#role === 'dialer' ? this.#answerHello(bytes) : this.#answerDialer(bytes);
      case 'introduction': {
        const peer = this.#verifyIntroduction(open(state.cipher, bytes), 'listener', state.transcript);
        this.#state = { at: 'acceptance', cipher: state.cipher, peer };
        return { type: 'listener-verified', peer };
      }
      case 'acceptance':
        // the acceptance is an empty message, which only the dialer sends
        if (this.#role === 'dialer' || open(state.cipher, bytes).length !== 0) {
          throw new HandshakeError('protocol', 'a frame came before the handshake was over');
        }
        this.#state = { at: 'done', cipher: state.cipher };
        return { type: 'complete', peer: state.peer };
      case 'done':
        throw new Error('the handshake is over');
    }
  }

  /** Returns the dialer's last message, with which it accepts the link. */
  accept(): Uint8Array {
    const state = this.#state;
    if (state.at !== 'acceptance') throw new Error('the peer is not verified yet');
    this.#state = { at: 'done', cipher: state.cipher };
    return state.cipher.seal(new Uint8Array(0));
  }

  /** The dialer answers the listener's hello with its own hello and its introduction. */
  #answerHello(listenerHello: Uint8Array): HandshakeStep {
    const ecdhSecret = computeSharedSecret(this.#ephemeral, decodeHello(listenerHello).ephemeralKey);
    const transcript = hashTranscript(listenerHello, this.hello);
    const cipher = new LinkCipher('dialer', ecdhSecret, transcript, this.#dialerSecret);
    const introduction = this.#introduce(cipher, transcript);
    // the listener's signature covers the dialer's introduction too
    this.#state = { at: 'introduction', cipher, transcript: hashTranscript(transcript, introduction) };
    return { type: 'reply', bytes: joinBytes(this.hello, introduction) };
  }

  /** Finds the secret that decrypts the dialer's first message, which proves that the dialer knows it. */
  #answerDialer(bytes: Uint8Array): HandshakeStep {
    const { hello, rest } = splitHello(bytes);
    const ecdhSecret = computeSharedSecret(this.#ephemeral, decodeHello(hello).ephemeralKey);
    const transcript = hashTranscript(this.hello, hello);
    for (const secret of this.#self.secrets) {
      const cipher = new LinkCipher('listener', ecdhSecret, transcript, secret);
      const opened = cipher.open(rest);
      if (opened === null) continue;
      const peer = this.#verifyIntroduction(opened, 'dialer', transcript);
      this.#state = { at: 'acceptance', cipher, peer };
      return { type: 'dialer-verified', peer, bytes: this.#introduce(cipher, hashTranscript(transcript, rest)) };
    }
    throw wrongSecret();
  }

  /** @throws HandshakeError if the introduction is not signed with the key in it, or the settings differ */
  #verifyIntroduction(opened: Uint8Array, role: Role, transcript: Uint8Array): LinkPeer {
    const { signature, introduction } = splitSignature(opened);
    const peer = decodeIntroduction(introduction);
    if (!verifySignature(peer.key, signedBytes(role, transcript, introduction), signature)) {
      throw new HandshakeError('protocol', 'the signature does not match the key');
    }
    const refusal = compareSettings(this.#self.settings, peer);
    if (refusal !== null) throw new HandshakeError(refusal.code, refusal.text, refusal.textForPeer);
    return { ...peer, id: idOfKey(peer.key) };
  }

  #introduce(cipher: LinkCipher, transcript: Uint8Array): Uint8Array {
    const { identity, settings, url } = this.#self;
    const introduction = encodeIntroduction({
      ...settings,
      key: identity.publicKey,
      generation: identity.generation,
      url,
    });
    const signature = identity.sign(signedBytes(this.#role, transcript, introduction));
    return cipher.seal(joinBytes(signature, introduction));
  }
}

function open(cipher: LinkCipher, bytes: Uint8Array): Uint8Array {
  const opened = cipher.open(bytes);
  if (opened === null) throw wrongSecret();
  return opened;
}

function wrongSecret(): HandshakeError {
  return new HandshakeError('secret', 'both nodes need the same cluster secret, API key and --cluster');
}
