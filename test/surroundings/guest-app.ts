/**
 * `guest-app.js none|createNode|sharedNode before|after CERT KEY` sends traffic to the routes of several servers, and prints all
 * that the app and its clients observe. The second argument says when OpenTelemetry starts, relative to the node.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createHttp2Server, createSecureServer, type ServerHttp2Stream } from 'node:http2';
import { createServer as createHttpsServer } from 'node:https';
import { createRequire } from 'node:module';
import { type AddressInfo, connect, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { connect as connectTls, Server as TlsServer } from 'node:tls';
import { createNode, type Node, sharedNode } from '../../lib/index.js';
import { type ExchangeStep, exchange, exchangeHttp2, H2C, HTTP1, HTTP2, head, WEBSOCKET } from './guest-traffic.js';

export interface GuestReport {
  /** By server and kind of traffic. */
  readonly app: Record<string, { readonly answer: string; readonly events: string[] }>;
  readonly spans: string[];
  readonly metrics: string[];
  /** The status lines of the answers below the node's path. */
  readonly node: Record<string, string>;
}

const [mount, tracerStart, certFile, keyFile] = process.argv.slice(2) as [string, string, string, string];
const tls = { cert: readFileSync(certFile), key: readFileSync(keyFile) };
const apiKey = 'the API key of this app';
let events: string[] = [];

function route(request: IncomingMessage, response: ServerResponse): void {
  const { method, url, rawHeaders } = request;
  events.push(`request ${method} ${url} ${rawHeaders}`);
  for (const event of ['end', 'error']) request.on(event, () => events.push(`request ${event}`));
  for (const event of ['finish', 'close']) response.on(event, () => events.push(`response ${event}`));
  if (url === '/begin' || url === '/hang') response.write('begun');
  const hash = createHash('sha256');
  request.on('data', (bytes) => hash.update(bytes));
  if (url !== '/hang')
    request.on('end', () => response.end(`${url} ${hash.digest('hex')} ${request.rawTrailers} done`));
}

function listenToEverything(server: Server): Server {
  const takeOver = (event: string) => (request: IncomingMessage | Error, socket: Duplex) => {
    events.push(`${event} ${request instanceof Error ? request.message : request.rawHeaders}`);
    socket.on('error', () => undefined).end(`${event} done`);
    socket.resume();
  };
  for (const event of ['upgrade', 'connect', 'clientError']) server.on(event, takeOver(event));
  for (const event of ['checkContinue', 'checkExpectation'])
    server.on(event, (request: IncomingMessage, response: ServerResponse) => {
      events.push(event);
      response.writeContinue();
      route(request, response);
    });
  return server;
}

/** Answers as gRPC does, with trailers and without the event `request`. */
function answerStream(stream: ServerHttp2Stream): void {
  stream.on('wantTrailers', () => stream.sendTrailers({ status: '0' })).respond({}, { waitForTrailers: true });
  stream.on('end', () => stream.end('done')).resume();
}

function startTracer(): () => Promise<Pick<GuestReport, 'spans' | 'metrics'>> {
  const require = createRequire(new URL('../../../test/surroundings/guest/', import.meta.url));
  const traces = require('@opentelemetry/sdk-trace-node');
  const { MeterProvider, MetricReader } = require('@opentelemetry/sdk-metrics');
  const { HttpInstrumentation } = require('@opentelemetry/instrumentation-http');
  const [exporter, reader] = [new traces.InMemorySpanExporter(), new MetricReader()];
  new traces.NodeTracerProvider({ spanProcessors: [new traces.SimpleSpanProcessor(exporter)] }).register();
  new HttpInstrumentation().setMeterProvider(new MeterProvider({ readers: [reader] }));
  // the instrumentation patches a module when it is required
  for (const name of ['node:http', 'node:https']) require(name);
  const describe = (fields: object): string =>
    JSON.stringify(fields, (key, value) => (key.endsWith('.port') ? undefined : value));
  return async () => {
    const report = { spans: [] as string[], metrics: [] as string[] };
    for (const { name, status, attributes, parentSpanContext } of exporter.getFinishedSpans())
      report.spans.push(describe({ name, status, attributes, hasParent: parentSpanContext !== undefined }));
    for (const scope of (await reader.collect()).resourceMetrics.scopeMetrics)
      for (const { descriptor, dataPoints } of scope.metrics)
        for (const { attributes, value } of dataPoints)
          report.metrics.push(describe({ name: descriptor.name, attributes, count: value.count }));
    return report;
  };
}

/** Resolves with the client's end of a new connection, and a function that waits until the server's end has closed. */
async function open(server: Server, protocol = 'http/1.1'): Promise<[Socket, () => Promise<unknown>]> {
  const address = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
  const isSecure = server instanceof TlsServer;
  const socket = isSecure
    ? connectTls({ ...address, rejectUnauthorized: false, ALPNProtocols: [protocol] })
    : connect(address);
  socket.on('error', () => undefined);
  const [[accepted]] = await Promise.all([
    once(server, isSecure ? 'secureConnection' : 'connection'),
    once(socket, isSecure ? 'secureConnect' : 'connect'),
  ]);
  const closed = new Promise((resolve) => accepted.once('close', resolve));
  return [socket, () => closed];
}

async function observe(server: Server, protocol: string, send: (socket: Socket) => Promise<string>) {
  events = [];
  const [socket, untilClosed] = await open(server, protocol);
  const answer = await send(socket);
  socket.end().resume();
  await untilClosed();
  await setImmediate();
  return { answer, events: [...events, `${server.listenerCount('upgrade')} listeners for upgrades`] };
}

async function startNodes(servers: readonly Server[]): Promise<Node[]> {
  const options = { apiKey, anonymous: true, slots: 16 };
  if (mount === 'createNode') return Promise.all(servers.map((server) => createNode({ ...options, server })));
  return mount === 'sharedNode' ? [await sharedNode(options)] : [];
}

const http1Servers: Record<string, Server> = {
  http: Object.assign(createServer(route), { maxRequestsPerSocket: 3 }),
  'http with all listeners': listenToEverything(createServer(route)),
  https: createHttpsServer(tls, route),
  http2: createSecureServer({ ...tls, allowHTTP1: true }, route as never) as never,
};
const streamServer = createHttp2Server().on('stream', answerStream) as unknown as Server;
const servers = { ...http1Servers, 'http2 with streams': streamServer };
for (const server of Object.values(servers)) {
  for (const event of ['connection', 'secureConnection', 'dropRequest', 'timeout'])
    server.on(event, () => events.push(event));
  await once(server.listen(0, '127.0.0.1'), 'listening');
}
/** Opened before the node exists. */
const olderConnections = new Map<Server, Socket>();
for (const server of Object.values(http1Servers)) olderConnections.set(server, (await open(server))[0]);

const earlyTracer = tracerStart === 'before' ? startTracer() : null;
const nodes = await startNodes(Object.values(http1Servers));
const readTracer = earlyTracer ?? startTracer();
for (const node of nodes) await node.publish('news', 'the node serves');

const report: Pick<GuestReport, 'app' | 'node'> = { app: {}, node: {} };
const BODY = '{"channel":"news","data":1}';
const AS_APP = [`Authorization: Bearer ${apiKey}`, 'Content-Type: application/json'];
const publish = (...headers: string[]): string =>
  head('POST /halod/v1/publish', ...AS_APP, `Content-Length: ${BODY.length}`, ...headers);
const FOR_NODE: Record<string, ExchangeStep[]> = {
  'a WebSocket': [head('GET /halod/v1/ws', ...WEBSOCKET), /\r\n\r\n/],
  'an offer of h2c': [publish(...H2C) + BODY, /}/],
  'an offer of h2c, with Expect': [publish('Expect: 100-continue', ...H2C), /100 Continue/, BODY, /}/],
  'another expectation': [head('GET /halod/livez', 'Expect: more'), /\r\n\r\n/],
};
for (const [name, server] of Object.entries(http1Servers)) {
  for (const [what, steps] of Object.entries(nodes.length > 0 ? FOR_NODE : {})) {
    const socket = olderConnections.get(server) ?? (await open(server))[0];
    olderConnections.delete(server);
    report.node[`${name}: ${what}`] = String((await exchange(socket, steps)).match(/(?<=^HTTP\/1.1 )\d+/gm));
    socket.destroy();
  }
  for (const [what, steps] of Object.entries(HTTP1)) {
    console.error(`${name}: ${what}`);
    report.app[`${name}: ${what}`] = await observe(server, 'http/1.1', (socket) => exchange(socket, steps));
  }
  report.app[`${name}: an abort on a connection that the node has used`] = await observe(
    server,
    'http/1.1',
    async (socket) => {
      if (nodes.length > 0)
        await exchange(socket, [head('GET /halod/v1/poll?channel=news&after=start'), /the node serves.*}/s]);
      return exchange(socket, HTTP1['an aborted download']!);
    },
  );
}
for (const [name, server] of Object.entries(servers).filter(([name]) => name.startsWith('http2')))
  for (const [what, call] of Object.entries(HTTP2)) {
    console.error(`${name}: ${what}`);
    report.app[`${name}: ${what}`] = await observe(server, 'h2', (socket) => exchangeHttp2(socket, call));
  }
process.stdout.write(JSON.stringify({ ...report, ...(await readTracer()) }), () => process.exit());
