/** Speaks Centrifugo's client protocol command by command, so that a test sees every reply and push. Data is JSON text. */
import type { ExecutionContext } from 'ava';
import { WebSocket } from 'ws';
import { readProtobuf, writeProtobuf } from '../../../../../lib/node/entrances/protocols/centrifugo/protobuf.js';
import { toJson } from '../../../../../lib/node/entrances/protocols/centrifugo/publication.js';
import {
  COMMAND,
  type ProtocolCommand,
  type ProtocolReply,
  REPLY,
} from '../../../../../lib/node/entrances/protocols/centrifugo/schema.js';
import { parseCommands } from '../../../../../lib/wire/json.js';
import { until } from '../../../running.js';

export type ProtocolEncoding = 'json' | 'protobuf';
type Push = NonNullable<ProtocolReply['push']>;

export function commandFrame(commands: readonly ProtocolCommand[], encoding: ProtocolEncoding): string | Buffer {
  if (encoding === 'json') return commands.map(toJson).join('\n');
  return Buffer.concat(commands.map((command) => writeProtobuf(command, COMMAND)));
}

export function readReplies(frame: Buffer, encoding: ProtocolEncoding): ProtocolReply[] {
  return (encoding === 'json' ? parseCommands(frame, 8) : readProtobuf(frame, REPLY).map(withTexts)) as ProtocolReply[];
}

function withTexts(value: unknown): unknown {
  if (value instanceof Buffer) return value.toString();
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(withTexts);
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, withTexts(field)]));
}

export class PlainClient {
  readonly ws: WebSocket;
  readonly replies: ProtocolReply[] = [];
  closed: { readonly code: number; readonly reason: string } | undefined;
  readonly #encoding: ProtocolEncoding;
  #lastId = 0;

  constructor(
    t: ExecutionContext,
    url: string,
    encoding: ProtocolEncoding = 'json',
    headers: Record<string, string> = {},
    query = '',
  ) {
    this.#encoding = encoding;
    const protocols = encoding === 'json' ? [] : ['centrifuge-protobuf'];
    this.ws = new WebSocket(`${url.replace(/^http/, 'ws')}/connection/websocket${query}`, protocols, { headers });
    this.ws.on('message', (frame: Buffer) => this.replies.push(...readReplies(frame, encoding)));
    this.ws.on('close', (code, reason) => (this.closed = { code, reason: reason.toString() }));
    this.ws.on('error', () => undefined);
    t.teardown(() => this.ws.terminate());
  }

  /** Sends the commands in one frame, and resolves with the reply to the last. @throws Error if the connection closes before */
  async ask(...commands: ProtocolCommand[]): Promise<ProtocolReply> {
    await until(() => this.ws.readyState !== WebSocket.CONNECTING, 'the WebSocket to open');
    const numbered = commands.map((command) => ({ id: ++this.#lastId, ...command }));
    this.ws.send(commandFrame(numbered, this.#encoding), () => undefined);
    const reply = () => this.replies.find(({ id }) => id === numbered.at(-1)!.id);
    await until(() => reply() !== undefined || this.closed !== undefined, 'a reply');
    return reply() ?? Promise.reject(new Error(`closed with ${this.closed!.code}`));
  }

  pushes<Kind extends keyof Push>(kind: Kind): NonNullable<Push[Kind]>[] {
    return this.replies.map(({ push }) => push?.[kind]).filter((each) => each !== undefined) as never;
  }

  /** In the order in which a client hands them to its app, with those in replies. */
  publications(): NonNullable<Push['pub']>[] {
    return this.replies.flatMap(({ push, subscribe, connect }) => {
      const results = [subscribe, ...Object.values(connect?.subs ?? {})];
      return push?.pub ?? results.flatMap((result) => result?.publications ?? []);
    });
  }

  async waitForClose(): Promise<number> {
    await until(() => this.closed !== undefined, 'the WebSocket to close');
    return this.closed!.code;
  }
}
