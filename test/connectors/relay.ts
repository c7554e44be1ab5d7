/** Passes TCP connections on to a server, as a network that may fail does. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import type { ExecutionContext } from 'ava';

export class Relay {
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();

  /** `onAnswer` sees the bytes from the server before they are passed on. */
  static async start(t: ExecutionContext, target: number, onAnswer?: (bytes: Buffer) => void): Promise<Relay> {
    const relay = new Relay(target, onAnswer);
    t.teardown(() => relay.close());
    await once(relay.#server, 'listening');
    return relay;
  }

  private constructor(target: number, onAnswer: (bytes: Buffer) => void = () => undefined) {
    this.#server = createServer((near) => {
      const far = connect(target, '127.0.0.1').on('data', onAnswer);
      for (const socket of [near, far]) this.#sockets.add(socket.on('error', () => undefined));
      near.pipe(far).pipe(near);
    }).listen(0, '127.0.0.1');
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  inPlaceOf(url: string): string {
    return url.replace(/(@127\.0\.0\.1):\d+/, `$1:${this.port}`);
  }

  /** The present connections stay open, but carry nothing. */
  freeze(): void {
    for (const socket of this.#sockets) socket.unpipe();
  }

  cut(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  close(): void {
    this.#server.close();
    this.cut();
  }
}
