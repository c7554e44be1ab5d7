/**
 * Turns each request of HTTP/2 into one of HTTP/1.1, on a connection in memory. The node writes streams directly to a
 * request's connection and may close it, whereas with HTTP/2 the app's requests share that connection.
 */
import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type RequestListener,
  type ServerResponse,
  request as send,
} from 'node:http';
import { type Duplex, duplexPair, pipeline } from 'node:stream';
import type { TLSSocket } from 'node:tls';

/** Headers that only one of the two protocols allows. */
const NOT_PASSED_ON = /^(?::.*|connection|keep-alive|transfer-encoding|upgrade)$/;

/** Returns a listener for the requests of an HTTP/2 server, whose objects mimic those of `node:http`. */
export function bridgeHttp2(listener: RequestListener): RequestListener {
  const server = createServer(listener);
  return (request, response) => {
    const [near, far] = duplexPair();
    far.once('close', () => near.push(null));
    response.once('close', () => {
      near.destroy();
      far.destroy();
    });
    server.emit('connection', asSocket(far, request.socket as TLSSocket));
    try {
      forward(request, response, near);
    } catch {
      // HTTP/1.1 does not allow a character of the request
      response.writeHead(400).end();
    }
  };
}

function forward(request: IncomingMessage, response: ServerResponse, connection: Duplex): void {
  const { method, url: path, headers } = request;
  const { stream } = request as IncomingMessage & { readonly stream: { readonly endAfterHeaders: boolean } };
  const isChunked = !stream.endAfterHeaders && headers['content-length'] === undefined;
  const forwarded = send({
    method,
    path,
    headers: {
      ...passedOn(headers),
      host: String(headers[':authority'] ?? headers.host),
      ...(isChunked && { 'transfer-encoding': 'chunked' }),
    },
    createConnection: () => connection,
  });
  forwarded.on('error', () => response.destroy());
  forwarded.on('response', (answer) => {
    response.writeHead(answer.statusCode!, passedOn(answer.headers));
    // the unread rest of a refused body would keep the stream open
    answer.once('end', () => request.unpipe(forwarded).resume());
    pipeline(answer, response, () => undefined);
  });
  request.pipe(forwarded);
}

function passedOn(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !NOT_PASSED_ON.test(name)));
}

/** Adds what the node and the app's hooks use of a request's socket. */
function asSocket(stream: Duplex, real: TLSSocket): Duplex {
  const { remoteAddress, remotePort, localAddress, localPort, encrypted } = real;
  const ignore = (): Duplex => stream;
  const methods = { setNoDelay: ignore, setTimeout: ignore };
  return Object.assign(stream, { remoteAddress, remotePort, localAddress, localPort, encrypted }, methods);
}
