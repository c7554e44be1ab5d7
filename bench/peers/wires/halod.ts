/**
 * halod, subprotocol `halod.v1.json`, one object per frame. Readers follow redirects and moves, and resume from the last position
 * that they got. The publisher sends batches to one node, which forwards them to the channels' owners.
 */
import { HalodPublisher } from './halod-publisher.js';
import type { Wire } from './wire.js';

const MESSAGE = Buffer.from('{"type":"message"');
const POSITION = Buffer.from('"position":"');
const QUOTE = 0x22;

/** The methods of `Buffer` cost more than this loop, and the load generator shares its cores with the nodes. */
function isAt(data: Buffer, at: number, bytes: Buffer): boolean {
  for (let i = 0; i < bytes.length; i++) if (data[at + i] !== bytes[i]) return false;
  return true;
}

/** The characters of the position in a message. Only a reader that reconnects needs them as a string. */
function copyPosition(data: Buffer, start: number, end: number, codes: number[]): void {
  let at = end - POSITION.length;
  while (at > start && !isAt(data, at, POSITION)) at--;
  let length = 0;
  for (at += POSITION.length; at < end && data[at] !== QUOTE; at++) codes[length++] = data[at]!;
  codes.length = length;
}

/** A frame that is not a channel's message. */
interface Control {
  readonly type: string;
  readonly channel?: string;
  readonly url?: string;
  readonly position?: string;
}

export const halod: Wire = {
  reader(link) {
    // a client receives its user's own channel, `@user`, without subscribing to it
    const isOwn = link.kind === 'own';
    const user = isOwn ? link.channel : `r${link.reader}`;
    const channel = isOwn ? `@${link.channel}` : link.channel;
    let codes: number[] = [];
    const position = (): string => String.fromCharCode(...codes);
    const setPosition = (text: string): void => {
      codes = [...Buffer.from(text)];
    };

    function onControl(message: Control): void {
      switch (message.type) {
        case 'connected':
          if (!isOwn) link.send(JSON.stringify({ type: 'subscribe', channel, after: position() || 'now' }));
          return;
        case 'redirect':
        case 'move': {
          const { hostname, port } = new URL(message.url!);
          return link.redirect(hostname, Number(port));
        }
        case 'subscribed':
          if (message.channel !== channel) return;
          // a reader that resumes keeps its own: the messages in between are still to come
          if (codes.length === 0) setPosition(message.position!);
          return link.ready();
        case 'position':
          if (message.channel === channel) setPosition(message.position!);
          return;
        case 'gap':
          setPosition(message.position!);
          return link.reportProblem(JSON.stringify(message));
        case 'error':
          return link.reportProblem(JSON.stringify(message));
      }
    }

    return {
      upgrade() {
        const after = isOwn && codes.length > 0 ? `&after=${encodeURIComponent(position())}` : '';
        const identity = link.token === undefined ? `user=${user}` : `token=${link.token}`;
        const relay = link.isBehindBalancer ? '&relay=1' : '';
        return { path: `/v1/ws?${identity}${relay}${after}`, protocol: 'halod.v1.json' };
      },
      opened: () => {},
      message(data, start, end) {
        if (!isAt(data, start, MESSAGE)) return onControl(JSON.parse(data.toString('utf8', start, end)) as Control);
        link.deliver(data, start, end);
        copyPosition(data, start, end, codes);
      },
    };
  },

  publisher: (link, [endpoint]) => new HalodPublisher(link, endpoint!),

  request: (channel, payload) => ({
    path: '/v1/publish',
    body: `{"channel":"${channel}","data":${payload}}`,
  }),
};
