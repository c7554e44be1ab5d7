import { once } from 'node:events';
import { connect } from 'node:net';

/** Lets 1,000 readers come and go, a hundred at a time. It uses bare sockets, which take a fraction of the time of `fetch`. */
export async function comeAndGo(url: string, untilSubscribed: (count: number) => Promise<void>): Promise<void> {
  const { port, host, pathname, search } = new URL(url);
  const request = `GET ${pathname}${search} HTTP/1.1\r\nhost: ${host}\r\n\r\n`;
  for (let round = 0; round < 10; round++) {
    const sockets = Array.from({ length: 100 }, () => connect(Number(port), '127.0.0.1'));
    for (const socket of sockets) socket.write(request);
    await Promise.all(sockets.map((socket) => once(socket, 'data')));
    await untilSubscribed(sockets.length);
    for (const socket of sockets) socket.destroy();
    await untilSubscribed(0);
  }
}
