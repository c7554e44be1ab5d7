/** One scenario's talk with one server, in JSON. It records every answer, without what must differ between two servers. */
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { SignJWT } from 'jose';
import { WebSocket } from 'ws';

export const API_KEY = 'differential-api-key';
export const TOKEN_SECRET = 'a-secret-for-the-differential-test';
/** After this time, a reply or a push counts as absent. */
const SILENCE_MS = 3_000;

// biome-ignore lint/suspicious/noExplicitAny: scenarios look into answers of every shape
type Json = any;

export function tokenOf(claims: object, secret = TOKEN_SECRET): Promise<string> {
  return new SignJWT({ exp: inSeconds(600), ...claims }).setProtectedHeader({ alg: 'HS256' }).sign(Buffer.from(secret));
}

export function inSeconds(seconds: number): number {
  return Math.floor(Date.now() / 1_000) + seconds;
}

export class Conversation {
  #url: string;
  readonly #startAnother: () => Promise<string>;
  readonly #answers: [question: string, answer: Json][] = [];
  readonly #sockets: WebSocket[] = [];

  constructor(url: string, startAnother: () => Promise<string>) {
    this.#url = url;
    this.#startAnother = startAnother;
  }

  /** Goes on with a new server of the same kind, as after a restart without any data. */
  async restart(): Promise<void> {
    this.#url = await this.#startAnother();
  }

  /** Records a fact about values that are not compared themselves. */
  note(question: string, answer: unknown): void {
    this.#answers.push([question, String(answer)]);
  }

  /** A string is sent as it is. Returns the result. */
  async api(method: string, body: unknown, key = API_KEY, type = 'application/json'): Promise<Json> {
    const response = await fetch(`${this.#url}/api${method && `/${method}`}`, {
      method: 'POST',
      headers: { 'x-api-key': key, 'content-type': type },
      body: typeof body === 'string' ? body : JSON.stringify(body),
    });
    const text = await response.text();
    const lines = response.ok ? text.split('\n').map((line) => JSON.parse(line)) : [{ status: response.status }];
    for (const line of lines) this.#answers.push([`API ${method}`, line]);
    return lines[0].result;
  }

  async open(): Promise<RawCentrifugoClient> {
    const socket = new WebSocket(`${this.#url.replace('http', 'ws')}/connection/websocket`);
    this.#sockets.push(socket);
    const client = new RawCentrifugoClient(socket, (question, answer) => this.#answers.push([question, answer]));
    await once(socket, 'open');
    return client;
  }

  async connect(user: string, claims: object = {}): Promise<RawCentrifugoClient> {
    const client = await this.open();
    await client.send('connect', { token: await tokenOf({ sub: user, ...claims }) });
    return client;
  }

  /** Closes the connections, and returns a line for each answer. */
  end(): string[] {
    for (const socket of this.#sockets) socket.terminate();
    return this.#answers.map(([question, answer]) => `${question}: ${JSON.stringify(comparable(answer))}`);
  }
}

class RawCentrifugoClient {
  id = '';
  readonly socket: WebSocket;
  readonly #record: (question: string, answer: Json) => void;
  readonly #received: Json[] = [];
  #closed: { readonly closed: number } | undefined;
  #lastId = 0;

  constructor(socket: WebSocket, record: (question: string, answer: Json) => void) {
    this.socket = socket;
    this.#record = record;
    socket.on('message', (frame) => {
      for (const line of String(frame).split('\n')) if (line !== '') this.#received.push(JSON.parse(line));
    });
    socket.on('close', (code) => {
      this.#closed = { closed: code };
    });
  }

  /** Returns the result. */
  async send(method: string, params: object): Promise<Json> {
    const id = ++this.#lastId;
    this.socket.send(JSON.stringify({ id, [method]: params }));
    const reply = await this.#take(method, (message) => message.id === id);
    this.id = reply.connect?.client ?? this.id;
    return reply[method];
  }

  /** Sends the commands in one frame, and waits for all replies. */
  async sendAll(commands: readonly object[]): Promise<void> {
    const numbered = commands.map((command) => ({ id: ++this.#lastId, ...command }));
    this.socket.send(numbered.map((command) => JSON.stringify(command)).join('\n'));
    for (const { id } of numbered) await this.#take(`command ${id}`, (message) => message.id === id);
  }

  /** Waits for the next push, or the end of the connection. */
  async push(): Promise<Json> {
    return (await this.#take('push', (message) => message.push !== undefined)).push;
  }

  async #take(question: string, isWanted: (message: Json) => boolean): Promise<Json> {
    const deadline = performance.now() + SILENCE_MS;
    while (!this.#received.some(isWanted) && this.#closed === undefined && performance.now() < deadline) await pause(5);
    const index = this.#received.findIndex(isWanted);
    const answer = index < 0 ? (this.#closed ?? { silence: true }) : this.#received.splice(index, 1)[0];
    this.#record(question, answer);
    return answer;
  }
}

/** Each server chooses these itself, so only their presence is compared. Scenarios check offsets by using them. */
const OPAQUE = new Set(['client', 'epoch', 'offset', 'ttl', 'ping']);
/** Texts for people, and what clients do not read. Centrifugo repeats the epoch in the first message of a channel. */
const IGNORED = /\.(?:error\.message|version|refresh\.client|(?:pub|publications)\.epoch)$/;
/** halod always subscribes a user to its own channel, `@user`. */
const OWN_CHANNEL = /\.subs\.@/;

/** Sorts fields, and leaves out those with an empty value, which clients cannot tell from absent ones. */
function comparable(value: Json, path = ''): Json {
  const name = path.slice(path.lastIndexOf('.') + 1);
  if (name === 'data') return value;
  if (IGNORED.test(path) || OWN_CHANNEL.test(path) || !value || value.length === 0) return undefined;
  if (typeof value !== 'object') return OPAQUE.has(name) ? '…' : value;
  if (Array.isArray(value)) return value.map((each) => comparable(each, path));
  const fields = Object.keys(value)
    .sort()
    .map((key) => [key, comparable(value[key], `${path}.${key}`)])
    .filter(([, field]) => field !== undefined);
  // its keys are client ids
  if (/\.(?:presence|result)\.presence$/.test(path)) return fields.map(([, client]) => JSON.stringify(client)).sort();
  return name === 'subs' && fields.length === 0 ? undefined : Object.fromEntries(fields);
}
