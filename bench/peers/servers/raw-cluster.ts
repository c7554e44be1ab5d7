/**
 * A node of `raw-cluster`. A message crosses the same sockets as in halod: to its owner, to one other node, back as a confirmation,
 * and to its reader. Nothing is checked or stored, and each socket is written once a turn.
 * Arguments: its port, its index, and the ports on which all nodes listen for each other.
 */
import { connect, createServer, type Socket } from 'node:net';
import { type WebSocket, WebSocketServer } from 'ws';

const [port, self, ...linkPorts] = process.argv.slice(2).map(Number) as [number, number, ...number[]];

interface Link {
  socket?: Socket;
  /** Lines for the end of this turn. The first letter says what a line is: `F`orward, `P`ush or `C`onfirmation. */
  output: string;
  /** Messages that were pushed and are not confirmed yet. */
  readonly pushed: string[];
}

const links: Link[] = linkPorts.map(() => ({ output: '', pushed: [] }));
const readers = new Map<string, { readonly webSocket: WebSocket; readonly socket: Socket }>();
let corked: Socket[] = [];
let isFlushDue = false;

function flush(): void {
  isFlushDue = false;
  for (const link of links) {
    if (link.output !== '') link.socket!.write(link.output, 'latin1');
    link.output = '';
  }
  for (const socket of corked) socket.uncork();
  corked = [];
}

function flushSoon(): void {
  if (!isFlushDue) setImmediate(flush);
  isFlushDue = true;
}

/** `message`: `u7 payload`. The load generator connects reader 7 to node 7 modulo their number, so that node is its owner. */
function publish(message: string, from: number): void {
  const owner = Number.parseInt(message.slice(1, message.indexOf(' ')), 10) % links.length;
  if (owner !== self) links[owner]!.output += `F${message}\n`;
  else if (links.length > 1) {
    const link = links[from === self ? (self + 1) % links.length : from]!;
    link.output += `P${message}\n`;
    link.pushed.push(message);
  } else deliver(message);
}

function deliver(message: string): void {
  const space = message.indexOf(' ');
  const reader = readers.get(message.slice(0, space));
  if (reader === undefined) return;
  if (reader.socket.writableCorked === 0) {
    reader.socket.cork();
    corked.push(reader.socket);
  }
  reader.webSocket.send(message.slice(space + 1));
}

function onLines(from: number, lines: readonly string[]): void {
  const link = links[from]!;
  let pushes = 0;
  for (const line of lines) {
    if (line[0] === 'F') publish(line.slice(1), from);
    else if (line[0] === 'P') pushes++;
    else for (const message of link.pushed.splice(0, Number(line.slice(1)))) deliver(message);
  }
  if (pushes > 0) link.output += `C${pushes}\n`;
  flushSoon();
}

function attach(peer: number, socket: Socket): void {
  links[peer]!.socket = socket;
  let rest = '';
  socket.on('data', (data) => {
    const lines = (rest + data.toString('latin1')).split('\n');
    rest = lines.pop()!;
    onLines(peer, lines);
  });
}

// nodes start one after the other, and each dials the earlier ones. Its first byte is its index
createServer({ noDelay: true }, (socket) => socket.once('data', ([peer]) => attach(peer!, socket))).listen(
  linkPorts[self],
  '127.0.0.1',
);
for (let peer = 0; peer < self; peer++) {
  const socket = connect({ host: '127.0.0.1', port: linkPorts[peer]!, noDelay: true });
  socket.write(Uint8Array.of(self));
  attach(peer, socket);
}

new WebSocketServer({ port, host: '127.0.0.1', backlog: 4_096 }).on('connection', (webSocket, { url, socket }) => {
  webSocket.on('error', () => undefined);
  const channel = new URL(url ?? '/', 'http://localhost').searchParams.get('channel');
  if (channel !== null) return void readers.set(channel, { webSocket, socket });
  webSocket.on('message', (batch: Buffer) => {
    for (const message of batch.toString('latin1', 0, batch.length - 1).split('\n')) publish(message, self);
    flushSoon();
  });
});
