/**
 * A reader that speaks the WebSocket protocol without the client library, in JSON or MessagePack. It follows redirects, moves to
 * another node when the server asks it to, and resumes from its last position.
 */
import { Packr } from 'msgpackr';
import { WebSocket } from 'ws';
import type { ClientMessage, ServerMessage } from '../../../lib/wire/messages.js';
import type { Addresses } from './addresses.js';
import type { ReaderRecorder } from './log.js';

const packr = new Packr({ useRecords: false, mapsAsObjects: true });
const DIAL_TIMEOUT_MS = 3_000;
/** After this long without a message or ping, the connection counts as broken. Longer than the server's ping interval. */
const SILENCE_MAX_MS = 40_000;

export function readOverWebSocket(recorder: ReaderRecorder, addresses: Addresses): void {
  const { relay: mustRelay, transport } = recorder.plan;
  const isJson = transport === 'ws-json';
  /** By channel, the position to resume from. */
  const positions = new Map<string, string>();

  function dial(url: string): void {
    const target = `${url.replace(/^http/, 'ws')}/v1/ws`;
    const subprotocol = isJson ? 'halod.v1.json' : 'halod.v1.msgpack';
    const socket = new WebSocket(target, subprotocol, { handshakeTimeout: DIAL_TIMEOUT_MS });
    const send = (message: ClientMessage) => socket.send(isJson ? JSON.stringify(message) : packr.pack(message));
    /** Set by `redirect` and `move`. */
    let nextUrl = '';
    let silenceTimer: NodeJS.Timeout | undefined;
    const restartSilenceTimer = () => {
      clearTimeout(silenceTimer);
      silenceTimer = setTimeout(() => socket.terminate(), SILENCE_MAX_MS);
    };
    socket.on('open', () => {
      restartSilenceTimer();
      send({ type: 'connect', ...(mustRelay ? { relay: true } : {}) });
      for (const channel of recorder.channels)
        send({ type: 'subscribe', channel, after: positions.get(channel) ?? 'now' });
    });
    socket.on('message', (data: Buffer, isBinary) => {
      restartSilenceTimer();
      const frame = isBinary ? packr.unpack(data) : JSON.parse(data.toString('utf8'));
      for (const message of [frame].flat() as ServerMessage[]) {
        // ignore messages after a request to move, because they come again over the new connection
        if (nextUrl !== '') return;
        if (message.type === 'redirect' || message.type === 'move') nextUrl = message.url;
        else onMessage(message);
        // after a temporary refusal, subscribe again on a new connection
        if (nextUrl !== '' || (message.type === 'error' && message.error.retry)) socket.close();
      }
    });
    socket.on('ping', restartSilenceTimer);
    socket.on('error', () => {});
    socket.on('close', (code, reason) => {
      clearTimeout(silenceTimer);
      recorder.state('connecting', `${code} ${reason}`);
      if (nextUrl !== '') dial(nextUrl);
      else void addresses.pause().then(() => dial(addresses.next()));
    });
  }

  function onMessage(message: ServerMessage): void {
    switch (message.type) {
      case 'connected':
        addresses.resetDelay();
        return recorder.state('connected', message.node);
      case 'subscribed':
        // a reader that resumes keeps its own position, because messages up to `message.position` are still to come
        if (!positions.has(message.channel)) positions.set(message.channel, message.position);
        return recorder.subscribed(message.channel, message.recovered, message.position);
      case 'message':
        positions.set(message.channel, message.position);
        return recorder.message(message);
      case 'gap':
        positions.set(message.channel, message.position);
        return recorder.gap(message.channel, message.reason, message.position);
      case 'position':
        positions.set(message.channel, message.position);
        return;
      case 'error':
        return recorder.state('error', JSON.stringify(message.error));
    }
  }

  dial(addresses.next());
}
