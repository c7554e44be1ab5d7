/** WebSocket frames of clients, over one protocol in its two encodings. */
import { Packr } from 'msgpackr';
import type { Node } from '../../lib/node/node.js';
import { mutateBytes } from '../core/mutations.js';
import type { SeededRandom } from '../sim/world-random.js';
import { MemorySocket } from './memory-socket.js';
import { message } from './messages.js';
import type { FuzzTarget } from './target.js';
import { jsonOf, Values } from './values.js';

const CONNECTIONS = 8;
const FRAMES_PER_CONNECTION = 60;
const [CONTINUATION, TEXT, BINARY, PING] = [0, 1, 2, 9] as const;

const packr = new Packr({ useRecords: false });

interface Client {
  readonly socket: MemorySocket;
  readonly isJson: boolean;
  framesSent: number;
}

/** The inputs for one protocol. */
export interface FuzzedProtocol {
  readonly name: string;
  readonly path: string;
  readonly subprotocols: { readonly json: string; readonly binary: string };
  /** `isFirst`: it is the first frame of its connection. */
  payload(values: Values, isJson: boolean, isFirst: boolean): Buffer;
}

export const HALOD_PROTOCOL: FuzzedProtocol = {
  name: 'client frames',
  path: '/v1/ws',
  subprotocols: { json: 'halod.v1.json', binary: 'halod.v1.msgpack' },
  payload(values, isJson) {
    const { random } = values;
    // sometimes a list of messages
    const content = random.chance(0.1)
      ? Array.from({ length: random.below(6) }, () => message(values))
      : message(values);
    return isJson ? Buffer.from(jsonOf(content, random)) : packr.pack(content);
  },
};

export class WebSocketFuzzTarget implements FuzzTarget {
  readonly name: string;
  readonly #protocol: FuzzedProtocol;
  readonly #node: Node;
  readonly #random: SeededRandom;
  readonly #values: Values;
  /** Each has a query for the URL and a header for the upgrade. The last identifies nobody, and is used rarely. */
  readonly #credentials: readonly { readonly query: string; readonly header: string }[];
  readonly #clients: (Client | null)[] = new Array<Client | null>(CONNECTIONS).fill(null);

  constructor(node: Node, random: SeededRandom, apiKey: string, token: string, protocol: FuzzedProtocol) {
    this.name = protocol.name;
    this.#protocol = protocol;
    this.#node = node;
    this.#random = random;
    this.#values = new Values(random);
    this.#credentials = [
      { query: '?user=u1', header: `authorization: Bearer ${apiKey}\r\n` },
      { query: `?token=${token}`, header: '' },
      { query: '', header: '' },
    ];
  }

  prepare(): void {
    for (let i = 0; i < CONNECTIONS; i++) {
      const client = this.#clients[i];
      if (client && !client.socket.isClosing && client.framesSent < FRAMES_PER_CONNECTION) this.#prepareFrame(client);
      else {
        client?.socket.destroy();
        this.#clients[i] = this.#connect();
      }
    }
  }

  send(): number {
    return this.#clients.filter((client) => client?.socket.deliver()).length;
  }

  close(): void {
    for (const client of this.#clients) client?.socket.destroy();
  }

  #connect(): Client {
    const socket = new MemorySocket();
    const isJson = this.#random.chance(0.6);
    const { query, header } = this.#credentials[this.#random.chance(0.05) ? 2 : this.#random.below(2)]!;
    this.#node.acceptSocket(socket);
    const request =
      `GET ${this.#protocol.path}${query} HTTP/1.1\r\nhost: 127.0.0.1\r\nconnection: upgrade\r\nupgrade: websocket\r\n${header}` +
      `sec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n` +
      `sec-websocket-protocol: ${this.#protocol.subprotocols[isJson ? 'json' : 'binary']}\r\n\r\n`;
    socket.prepare(Buffer.from(request));
    return { socket, isJson, framesSent: 0 };
  }

  #prepareFrame(client: Client): void {
    const random = this.#random;
    const { socket, isJson } = client;
    let payload = this.#protocol.payload(this.#values, isJson, client.framesSent++ === 0);
    if (random.chance(0.005)) payload = Buffer.from(this.#values.word().repeat(random.below(20)));
    else if (random.chance(0.04)) payload = mutateBytes(payload, random);
    // rarely the wrong opcode for the encoding
    const opcode = isJson === random.chance(0.998) ? TEXT : BINARY;
    if (random.chance(0.98)) socket.prepare(frameOf(opcode, payload));
    else if (random.chance(0.5)) socket.prepare(mutateBytes(frameOf(opcode, payload), random));
    else {
      // two fragments, with a ping between them
      const half = payload.length >> 1;
      socket.prepare(frameOf(opcode, payload.subarray(0, half), false));
      socket.prepare(frameOf(PING, payload.subarray(0, 100)));
      socket.prepare(frameOf(CONTINUATION, payload.subarray(half)));
    }
  }
}

/** A WebSocket frame with a mask of zeros, which leaves the payload unchanged. */
function frameOf(opcode: number, payload: Uint8Array, isLast = true): Buffer {
  const { length } = payload;
  const head = Buffer.alloc(length < 126 ? 6 : length < 65_536 ? 8 : 14);
  head[0] = (isLast ? 0x80 : 0) | opcode;
  if (length < 126) head[1] = 0x80 | length;
  else if (length < 65_536) {
    head[1] = 0x80 | 126;
    head.writeUInt16BE(length, 2);
  } else {
    head[1] = 0x80 | 127;
    head.writeUInt32BE(length, 6);
  }
  return Buffer.concat([head, payload]);
}
