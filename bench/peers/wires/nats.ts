/**
 * NATS core: readers speak the client protocol inside WebSocket frames (a message may be split over frames). The publisher
 * speaks it over TCP, with one PUB per message and many in one write. If acknowledgements are wanted, each write ends with a
 * PING, which the node answers with a PONG once it has processed everything before.
 */
import { openTcp } from './connections.js';
import type { Endpoint, PublisherLink, Wire } from './wire.js';
import { BatchWriter, WEBSOCKET_HEADER_ROOM } from './writer.js';

export const CONNECT =
  'CONNECT {"verbose":false,"pedantic":false,"headers":true,"no_responders":true,"lang":"bench","version":"1"}\r\n';
const CR = 13;
const LF = 10;
const NOTHING = Buffer.alloc(0);

export interface NatsHandlers {
  /** A protocol line that is not a message, without CRLF. */
  onLine(line: string): void;
  /** `head`: `MSG subject sid [reply] bytes`, or the same with `HMSG` if the body starts with headers. */
  onMessage(head: string, data: Buffer, start: number, end: number): void;
}

/** Splits a stream of bytes into protocol lines and messages, whose heads contain their length. */
export class NatsParser {
  readonly #handlers: NatsHandlers;
  #rest = NOTHING;

  constructor(handlers: NatsHandlers) {
    this.#handlers = handlers;
  }

  reset(): void {
    this.#rest = NOTHING;
  }

  push(chunk: Buffer, start = 0, stop = chunk.length): void {
    const added = chunk.subarray(start, stop);
    const data = this.#rest.length === 0 ? added : Buffer.concat([this.#rest, added]);
    let at = 0;
    for (let lineEnd = data.indexOf(LF); lineEnd >= 0; lineEnd = data.indexOf(LF, at)) {
      const headEnd = data[lineEnd - 1] === CR ? lineEnd - 1 : lineEnd;
      const head = data.toString('latin1', at, headEnd);
      if (head.startsWith('MSG') || head.startsWith('HMSG')) {
        const end = lineEnd + 1 + Number(head.slice(head.lastIndexOf(' ')));
        if (end + 2 > data.length) break;
        this.#handlers.onMessage(head, data, lineEnd + 1, end);
        at = end + 2;
      } else {
        this.#handlers.onLine(head);
        at = lineEnd + 1;
      }
    }
    this.#rest = at === data.length ? NOTHING : Buffer.from(data.subarray(at));
  }
}

/** Connects a publisher. `subscribe`: a SUB command for acknowledgements that arrive as messages, or ''. */
export function natsPublisher(
  link: PublisherLink,
  endpoint: Endpoint,
  subscribe: string,
  handlers: NatsHandlers,
): { send(batch: BatchWriter): void } {
  let isGreeted = false;
  const socket = openTcp(link, endpoint);
  const parser = new NatsParser({
    onLine(line) {
      // INFO comes again whenever the cluster changes; only the first INFO is the greeting.
      if (line.startsWith('INFO') && !isGreeted) socket.write(`${CONNECT}${subscribe}`, () => link.ready());
      isGreeted = true;
      if (line === 'PING') socket.write('PONG\r\n');
      else if (line.startsWith('-ERR')) link.reportProblem(line);
      else handlers.onLine(line);
    },
    onMessage: handlers.onMessage,
  });
  socket.on('data', (data: Buffer) => parser.push(data));
  return { send: (batch) => void socket.write(batch.take().subarray(WEBSOCKET_HEADER_ROOM)) };
}

export const nats: Wire = {
  reader(link) {
    const parser = new NatsParser({
      onLine(line) {
        if (line === 'PING') link.send('PONG\r\n');
        else if (line === 'PONG') link.ready();
        else if (line.startsWith('-ERR')) link.reportProblem(line);
      },
      onMessage: (_head, data, start, end) => link.deliver(data, start, end),
    });
    return {
      upgrade: () => ({ path: '/' }),
      opened: () => link.send(`${CONNECT}SUB u.${link.channel} 1\r\nPING\r\n`),
      message: (data, start, end) => parser.push(data, start, end),
      closed: () => parser.reset(),
    };
  },

  publisher(link, [endpoint]) {
    const batch = new BatchWriter();
    const connection = natsPublisher(link, endpoint!, '', {
      onLine: (line) => line === 'PONG' && link.flushAcked(),
      onMessage: () => {},
    });
    return {
      add(_id, channel, payload) {
        batch.addMessage(`PUB u.${link.channels[channel]} ${payload.length}\r\n`, payload, '\r\n');
      },
      flush() {
        if (link.wantsAcks) batch.addText('PING\r\n');
        connection.send(batch);
      },
    };
  },
};
