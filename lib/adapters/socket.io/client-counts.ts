/**
 * A broadcast with acknowledgements ends when each server has reported its number of clients, and those clients have answered.
 * This class tracks which counts are missing, so that a server that is gone can be counted as having no clients.
 */
export class ClientCounts {
  /** For each request: whether a server's count has arrived. */
  readonly #requests = new Map<string, Map<string, boolean>>();

  /** A server whose count arrives before `servers` resolves stays counted. */
  expect(requestId: string, servers: Promise<Iterable<string>>, timeoutMs = 0): void {
    const isCounted = new Map<string, boolean>();
    this.#requests.set(requestId, isCounted);
    setTimeout(() => this.#requests.delete(requestId), timeoutMs).unref();
    void servers.then((all) => {
      for (const server of all) isCounted.set(server, isCounted.has(server));
    });
  }

  onCount(requestId: string, server: string): void {
    this.#requests.get(requestId)?.set(server, true);
  }

  /** The requests that still wait for this server's count. Each is returned only once. */
  takeRequestsFor(server: string): string[] {
    const waiting = [...this.#requests].filter(([, isCounted]) => isCounted.get(server) === false);
    for (const [, isCounted] of waiting) isCounted.set(server, true);
    return waiting.map(([requestId]) => requestId);
  }
}
