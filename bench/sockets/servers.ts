/** The servers of the benchmark besides halod: `echo PORT`, and `relay PORT SERVICE_PORT`, a bare relay from ws to TCP. */
import { connect, createServer } from 'node:net';
import { WebSocketServer } from 'ws';

const [kind, port, servicePort] = process.argv.slice(2);
const host = '127.0.0.1';

if (kind === 'echo') {
  createServer({ noDelay: true }, (socket) => socket.on('error', () => undefined).pipe(socket)).listen(
    Number(port),
    host,
  );
} else {
  new WebSocketServer({ host, port: Number(port), perMessageDeflate: false }).on('connection', (ws) => {
    const service = connect({ host, port: Number(servicePort), noDelay: true });
    ws.on('message', (data: Buffer) => service.write(data)).on('close', () => service.destroy());
    service.on('data', (data) => ws.send(data)).on('error', () => ws.terminate());
  });
}
