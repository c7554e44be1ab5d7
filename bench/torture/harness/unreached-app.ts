/** An app behind `--events-url` that only notes which messages have reached nobody. It checks no signature, because clocks are wrong. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { textsIn } from '../../../test/sim/model/history.js';

export class UnreachedApp {
  /** By the text of a message, when it was first reported. */
  readonly reportedAt = new Map<string, number>();
  readonly #server = createServer((request, response) => {
    text(request).then(
      (body) => {
        for (const name of textsIn(body)) if (!this.reportedAt.has(name)) this.reportedAt.set(name, performance.now());
        response.writeHead(204).end();
      },
      // the node has died while it sent the request
      () => response.destroy(),
    );
  });

  /** Resolves with the options that make a node send its events here. */
  async listen(host: string): Promise<string[]> {
    await once(this.#server.listen(0, host), 'listening');
    const { port } = this.#server.address() as AddressInfo;
    return [
      '--events-url',
      `http://${host}:${port}/`,
      '--events-secret',
      `whsec_${randomBytes(32).toString('base64')}`,
    ];
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}
