/**
 * Recognises a node of release 0.1.0. Its listener waits for the dialer's hello, and today's dialer waits for the
 * listener's, so both would only time out. A silent listener is therefore sent a hello in the old format. That takes a
 * second connection, because it would spoil the handshake with a current node that is only slow.
 */
import type { WebSocket } from 'ws';
import { LIMITS } from '../../../base/limits.js';
import { encodeFirstHello, refusalOfOtherHello } from '../../../wire/peer/handshake.js';
import type { PeerLink } from './link.js';
import { makeEphemeralKeys } from './link-cipher.js';

/** A listener sends its hello together with the answer to the upgrade, so even a short silence is unusual. */
const SILENCE_MS = 50;

/** Call it when the socket of `link` is open. `connect` opens another socket to the same address. */
export function rejectIfFirstRelease(link: PeerLink, connect: () => WebSocket | null): void {
  setTimeout(() => {
    const socket = link.hasHeardFromPeer ? null : connect();
    if (socket === null) return;
    const hello = encodeFirstHello(makeEphemeralKeys().publicKey);
    socket.on('error', () => undefined);
    socket.once('open', () => socket.send(hello));
    socket.once('message', (answer: Buffer) => {
      socket.terminate();
      const refusal = refusalOfOtherHello(answer);
      if (refusal !== null && !link.hasHeardFromPeer) link.reject(refusal);
    });
    setTimeout(() => socket.terminate(), LIMITS.handshakeMs).unref();
  }, SILENCE_MS).unref();
}
