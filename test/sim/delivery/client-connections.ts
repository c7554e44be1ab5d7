/** A program of the simulated world that runs the real client core. Its connections to a node share the link between the hosts. */

import { CLOSED_ABNORMALLY } from '../../../lib/base/errors.js';
import type { ClientCore } from '../../../lib/client/core/core.js';
import type { ConnectionPorts } from '../../../lib/client/core/ports.js';
import { fieldsOfKind } from '../../../lib/wire/message-kind.js';
import type { ClientMessage, ServerMessage } from '../../../lib/wire/messages.js';
import type { DownReason, ProcessPorts } from '../world-hosts.js';
import type { StreamMessage } from './node-program.js';

/** A connection of the client core to a node. */
interface Stream {
  readonly url: string;
  /** The node's id, once the link to it is up. */
  peer: string | undefined;
}

export abstract class ConnectedProgram {
  readonly id: string;
  readonly generation = 1;
  protected abstract core: ClientCore;
  protected readonly ports: ProcessPorts;
  readonly #streams = new Map<number, Stream>();
  /** URLs to dial at the end of the turn. */
  #dials: string[] = [];
  #flushWanted = false;

  constructor(ports: ProcessPorts, id = `client-${ports.host}`) {
    this.ports = ports;
    this.id = id;
  }

  onLinkUp(peer: string, _generation: number, now: number, dialed?: string): void {
    for (const [conn, stream] of this.#streams) {
      if (stream.peer !== undefined || stream.url !== dialed) continue;
      stream.peer = peer;
      this.onReached(conn, now);
    }
    this.endTurn(now);
  }

  onLinkDown(peer: string, _why: DownReason, now: number): void {
    this.#break((stream) => stream.peer === peer, 'the connection broke', now);
  }

  onDialFailed(url: string, _why: 'refused' | 'timeout' | 'self', now: number): void {
    this.#break((stream) => stream.peer === undefined && stream.url === url, 'no node answers', now);
  }

  onMessage(from: string, message: unknown, now: number): void {
    const m = message as StreamMessage;
    if (this.#streams.get(m.conn)?.peer === from) {
      if ('close' in m) {
        this.#streams.delete(m.conn);
        this.core.onClose(m.conn, m.close, m.reason, now);
      } else this.onText(m.conn, m.text, now);
    }
    this.endTurn(now);
  }

  /** The link to the node of this connection is up. */
  protected onReached(conn: number, now: number): void {
    this.core.onOpen(conn, now);
  }

  protected onText(conn: number, text: string, now: number): void {
    this.onServerMessage(conn, JSON.parse(text) as ServerMessage, now);
  }

  protected sendText(conn: number, text: string): void {
    this.#send({ conn, text });
  }

  protected onServerMessage(conn: number, message: ServerMessage, now: number): void {
    this.core.onMessage(conn, message, now);
  }

  protected connectionPorts(): ConnectionPorts {
    return {
      random: this.ports.random,
      open: (conn, url) => {
        this.#streams.set(conn, { url, peer: undefined });
        this.#dials.push(url);
      },
      send: (conn, message) => this.#send({ conn, text: textOf(message) }),
      close: (conn, code, reason) => {
        this.#send({ conn, close: code, reason });
        this.#streams.delete(conn);
      },
      flushSoon: () => {
        this.#flushWanted = true;
      },
      requestToken: () => undefined,
    };
  }

  /** Does what the core has requested in this turn. */
  protected endTurn(now: number): void {
    // a flush may request another one; the limit prevents an endless loop
    for (let round = 0; round < 8 && (this.#flushWanted || this.#dials.length > 0); round++) {
      for (const url of this.#dials.splice(0)) this.ports.dial(url);
      if (!this.#flushWanted) continue;
      this.#flushWanted = false;
      if (!this.core.isClosed) this.core.flush(now);
    }
  }

  #send(message: StreamMessage): void {
    const stream = this.#streams.get(message.conn);
    if (stream?.peer !== undefined) this.ports.send(stream.peer, stream.url, message);
  }

  #break(isBroken: (stream: Stream) => boolean, reason: string, now: number): void {
    for (const [conn, stream] of [...this.#streams]) {
      if (!isBroken(stream)) continue;
      this.#streams.delete(conn);
      this.core.onClose(conn, CLOSED_ABNORMALLY, reason, now);
    }
    this.endTurn(now);
  }
}

/** Encodes a message like the real transports. The data of a publish is already JSON text. */
function textOf(message: ClientMessage): string {
  if (message.type !== 'publish') return JSON.stringify(message);
  const { messages, ...rest } = message;
  const items = messages.map(({ data, kind, ...item }) => {
    if (typeof data !== 'string') throw new Error('the simulated clients publish JSON');
    return `${JSON.stringify({ ...item, ...fieldsOfKind(kind) }).slice(0, -1)},"data":${data}}`;
  });
  return `${JSON.stringify(rest).slice(0, -1)},"messages":[${items.join()}]}`;
}
