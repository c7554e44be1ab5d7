/** The server of `raw-ws`. The publisher sends lines `channel payload`; each payload goes to all readers of its channel. */
import { createServer } from 'node:http';
import { type WebSocket, WebSocketServer } from 'ws';

const readers = new Map<string, Set<WebSocket>>();

function publish(batch: Buffer): void {
  for (let at = 0; at < batch.length;) {
    const space = batch.indexOf(' ', at);
    const end = batch.indexOf('\n', space);
    const payload = batch.subarray(space + 1, end);
    for (const socket of readers.get(batch.toString('latin1', at, space)) ?? [])
      socket.send(payload, { binary: false });
    at = end + 1;
  }
}

/** Takes one message in a request, as JSON. */
const http = createServer((request, response) => {
  const chunks: Buffer[] = [];
  request.on('data', (chunk: Buffer) => chunks.push(chunk));
  request.on('end', () => {
    const { channel, data } = JSON.parse(Buffer.concat(chunks).toString()) as { channel: string; data: unknown };
    for (const socket of readers.get(channel) ?? []) socket.send(JSON.stringify(data));
    response.writeHead(200, { 'content-type': 'application/json', 'content-length': 2 }).end('{}');
  });
});
new WebSocketServer({ server: http, perMessageDeflate: false }).on('connection', (socket, request) => {
  const url = new URL(request.url ?? '/', 'http://localhost');
  if (url.pathname === '/publish') {
    // Read here and not in the message handler, which would keep `url` in memory as long as the connection is open.
    const acknowledges = url.searchParams.has('acks');
    socket.on('message', (batch: Buffer) => {
      publish(batch);
      if (acknowledges) socket.send('');
    });
    return;
  }
  const channel = url.searchParams.get('channel') ?? '';
  const sockets = readers.get(channel) ?? new Set();
  readers.set(channel, sockets.add(socket));
  socket.on('close', () => sockets.delete(socket));
  socket.on('error', () => {});
});
http.listen({ port: Number(process.argv[2]), host: '127.0.0.1', backlog: 4_096 });
