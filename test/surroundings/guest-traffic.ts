/** Ordinary traffic for an app's own routes. It is sent as raw bytes, so that a tracer sees only the server's side. */
import { once } from 'node:events';
import { connect as connectHttp2, type OutgoingHttpHeaders } from 'node:http2';
import type { Socket } from 'node:net';
import { gzipSync } from 'node:zlib';

/** Bytes to send, a pattern to wait for in the answer, or a function to await. */
export type ExchangeStep = string | Buffer | RegExp | ((socket: Socket) => unknown);

export const H2C = ['Connection: Upgrade, HTTP2-Settings', 'Upgrade: h2c', 'HTTP2-Settings: AAMAAABkAAQAAP__'];
export const WEBSOCKET = [
  'Connection: Upgrade',
  'Upgrade: websocket',
  'Sec-WebSocket-Version: 13',
  'Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==',
];
const FIVE = 'Content-Length: 5';
const CHUNKED = 'Transfer-Encoding: chunked';
const CONTINUE = 'Expect: 100-continue';
const ZIPPED = gzipSync('hello');
const LARGE = Buffer.alloc(2 ** 20, 'ü');
/** Each whole answer of the app ends like this. */
const DONE = /done$/;
const abort = (socket: Socket): unknown => socket.destroy();

export function head(line: string, ...headers: string[]): string {
  return `${line} HTTP/1.1\r\n${['Host: 127.0.0.1', ...headers].join('\r\n')}\r\n\r\n`;
}

/** `/begin` sends its head before it reads the body. `/hang` also does, and never ends. */
export const HTTP1: Readonly<Record<string, readonly ExchangeStep[]>> = {
  'no body': [head('GET /page?a=1'), DONE],
  'a path that begins like that of the node': [head('GET /halodi'), DONE],
  HEAD: [head('HEAD /page'), /\r\n\r\n/],
  'HTTP/1.0': ['GET /page HTTP/1.0\r\n\r\n', DONE],
  'repeated headers': [head('GET /page', 'Cookie: a=1', 'cookie: b=2', 'X-Name: é'), DONE],
  'an empty body': [head('POST /form', 'Content-Length: 0'), DONE],
  'a body with its head': [`${head('POST /form', FIVE)}hello`, DONE],
  'a body after its head': [head('POST /begin', FIVE), /200/, 'hello', /done/],
  'a large body': [head('PUT /file', `Content-Length: ${LARGE.length}`), LARGE, DONE],
  'a compressed body': [head('POST /form', 'Content-Encoding: gzip', `Content-Length: ${ZIPPED.length}`), ZIPPED, DONE],
  'chunks and a trailer': [head('POST /form', CHUNKED), '2\r\nhe\r\n', '3\r\nllo\r\n0\r\nSum: 1\r\n\r\n', DONE],
  'Expect: 100-continue': [head('POST /form', FIVE, CONTINUE), /100 Continue/, 'hello', DONE],
  'another expectation': [head('GET /page', 'Expect: more'), /417.*\r\n0\r\n\r\n|done$/s],
  'an offer of h2c': [head('GET /page', ...H2C), DONE],
  'an offer of h2c, with a body': [`${head('POST /form', FIVE, ...H2C)}hello`, DONE],
  'an offer of h2c, with a later body': [head('POST /begin', FIVE, ...H2C), /200/, 'hello', /done/],
  'an offer of h2c, with chunks': [`${head('POST /form', CHUNKED, ...H2C)}5\r\nhello\r\n0\r\n\r\n`, DONE],
  'an offer of h2c, with Expect': [head('POST /form', FIVE, CONTINUE, ...H2C), /100 Continue|done$/, 'hello', DONE],
  'a WebSocket': [head('GET /chat', ...WEBSOCKET), DONE],
  CONNECT: [head('CONNECT 127.0.0.1:1'), DONE],
  'keep-alive': [head('GET /1'), DONE, head('GET /2', ...H2C), /\/2.*done$/s, head('GET /3'), /\/3.*done$/s],
  pipelining: [head('GET /1') + head('GET /2'), /\/2.*done$/s],
  'more requests than a connection may have': [1, 2, 3, 4].flatMap((n) => [
    head(`GET /${n}`, ...H2C),
    new RegExp(`/${n}.*done$|503 .*\r\n0\r\n\r\n`, 's'),
  ]),
  'an aborted upload': [`${head('POST /begin', FIVE)}he`, /200/, abort],
  'an aborted download': [head('GET /hang'), /200/, abort],
  'an invalid request': ['no HTTP\r\n\r\n', DONE],
};

/** Resolves with all that the server has sent. A connection that the server closes skips the remaining steps. */
export async function exchange(socket: Socket, steps: readonly ExchangeStep[]): Promise<string> {
  let answer = '';
  let wake = (): void => undefined;
  const onData = (bytes: Buffer): void => {
    answer += bytes.toString('latin1');
    wake();
  };
  const onClose = (): void => wake();
  socket.on('data', onData).on('close', onClose);
  for (const step of steps) {
    if (socket.destroyed) break;
    if (typeof step === 'function') await step(socket);
    else if (!(step instanceof RegExp)) socket.write(step);
    else while (!step.test(answer) && !socket.destroyed) await new Promise<void>((resolve) => (wake = resolve));
  }
  socket.off('data', onData).off('close', onClose);
  return answer.replace(/^Date: .*\r\n/gm, '');
}

interface Http2Call {
  readonly headers: OutgoingHttpHeaders;
  readonly body?: string | Buffer;
  readonly aborts?: boolean;
}

export const HTTP2: Readonly<Record<string, Http2Call>> = {
  'HTTP/2': { headers: { ':path': '/page' } },
  'HTTP/2, with a large body': { headers: { ':path': '/file', ':method': 'PUT' }, body: LARGE },
  'HTTP/2, with Expect': { headers: { ':path': '/form', ':method': 'POST', expect: '100-continue' }, body: 'hello' },
  'HTTP/2, aborted': { headers: { ':path': '/hang' }, aborts: true },
};

export async function exchangeHttp2(socket: Socket, { headers, body, aborts }: Http2Call): Promise<string> {
  const session = connectHttp2('https://127.0.0.1', { createConnection: () => socket });
  const stream = session.request(headers);
  let answer = '';
  for (const event of ['continue', 'response', 'trailers'])
    stream.on(event, (fields?: object) => (answer += `${event} ${JSON.stringify({ ...fields, date: undefined })}\n`));
  stream.on('data', (bytes) => (answer += bytes)).on('response', () => aborts && stream.close());
  if (body !== undefined) stream.end(body);
  await once(stream, 'close');
  await new Promise((resolve) => session.close(() => resolve(null)));
  return answer;
}
