/**
 * Chooses the first transport that works: WebSocket, then SSE, then long-poll. Those that failed are then skipped for a while.
 * If one that has worked before in this client fails, the client keeps it and tries the next URL.
 */

import { CLOSE, CLOSED_ABNORMALLY, HalodError } from '../../base/errors.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { ClientMessage } from '../../wire/messages.js';
import { loadOnce } from '../load.js';
import type { Platform } from '../platform.js';
import type {
  HeaderOptions,
  LoadTransport,
  TransportConnection,
  TransportContext,
  TransportEvents,
  TransportName,
} from './transport.js';
import { loadWebSocket } from './websocket.js';

const FAILED_SKIP_MS = 300_000;

/** A transport is loaded when it is tried, because few pages need more than WebSocket. */
export function loaderOf(name: TransportName, platform: Platform, options: HeaderOptions): LoadTransport {
  if (name === 'websocket') return () => loadWebSocket(platform, options);
  return async () => {
    const { loadHttp } = await loadOnce(() => import('./http-transport.js'));
    return loadHttp(platform, name);
  };
}

/** A transport, and what this client has learnt about it. */
interface Candidate {
  readonly load: LoadTransport;
  /** It has received data in this client. */
  hasWorked?: boolean;
  skippedUntil: number;
  /** Why it can never work on this platform. */
  unsupportedReason?: string;
}

export class TransportSelector {
  readonly #candidates: readonly Candidate[];
  readonly #context: TransportContext;

  constructor(loaders: readonly LoadTransport[], context: TransportContext) {
    this.#candidates = loaders.map((load) => ({ load, skippedUntil: 0 }));
    this.#context = context;
  }

  open(url: string, events: TransportEvents): TransportConnection {
    const all = this.#candidates;
    const isUsable = ({ skippedUntil, unsupportedReason }: Candidate): boolean =>
      !unsupportedReason && skippedUntil <= performance.now();
    // if all have failed, the network or the node was down, and no transport is to blame
    if (!all.some(isUsable)) for (const candidate of all) candidate.skippedUntil = 0;
    const usable = all.filter(isUsable);
    // if the platform supports none, all are tried, so that the connection fails with their reasons
    return new FallbackConnection(url, events, this.#context, all, usable.length === 0 ? [...all] : usable);
  }
}

/** Tries the transports in turn until one opens, and passes everything on to that one. */
class FallbackConnection implements TransportConnection {
  readonly #url: string;
  readonly #events: TransportEvents;
  readonly #context: TransportContext;
  readonly #all: readonly Candidate[];
  readonly #untried: Candidate[];
  /** The transports that are opening or open, and with the value undefined those that are still loading. */
  readonly #attempts = new Map<Candidate, TransportConnection | undefined>();
  #opened: TransportConnection | undefined;
  #hasReceived = false;
  /** The last failure of a transport that can work on this platform. */
  #failure: [code: number, reason: string] | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    url: string,
    events: TransportEvents,
    context: TransportContext,
    all: readonly Candidate[],
    usable: Candidate[],
  ) {
    this.#url = url;
    this.#events = events;
    this.#context = context;
    this.#all = all;
    this.#untried = usable;
    void this.#tryNext();
  }

  send(message: ClientMessage): void {
    this.#opened?.send(message);
  }

  close(code: number, reason: string): void {
    clearTimeout(this.#timer);
    for (const connection of this.#attempts.values()) connection?.close(code, reason);
    this.#attempts.clear();
  }

  async #tryNext(): Promise<void> {
    clearTimeout(this.#timer);
    const candidate = this.#untried.shift()!;
    this.#attempts.set(candidate, undefined);
    // if a transport that has worked fails, the node is to blame, so no other transport is tried
    if (candidate.hasWorked) this.#untried.length = 0;
    if (this.#untried.length > 0) this.#timer = setTimeout(() => void this.#tryNext(), TIMEOUTS.headStartMs);
    try {
      const open = await candidate.load();
      if (!this.#attempts.has(candidate)) return;
      const events: TransportEvents = {
        onOpen: () => this.#onOpen(candidate),
        onWorking: () => this.#onWorking(candidate),
        onMessage: (message) => this.#events.onMessage(message),
        onClose: (code, reason) => this.#onClose(candidate, code, reason),
      };
      this.#attempts.set(candidate, open(this.#url, events, this.#context));
    } catch (error) {
      // a loader throws a HalodError only if the platform lacks the transport; a failed download is another error
      if (error instanceof HalodError) candidate.unsupportedReason = error.message;
      this.#onClose(candidate, CLOSED_ABNORMALLY, (error as Error).message);
    }
  }

  #onOpen(candidate: Candidate): void {
    // `close` ends all attempts, so take this one out meanwhile
    this.#opened = this.#attempts.get(candidate);
    this.#attempts.delete(candidate);
    this.close(CLOSE.normal, '');
    this.#attempts.set(candidate, this.#opened);
    this.#events.onOpen();
  }

  #onWorking(candidate: Candidate): void {
    if (this.#hasReceived) return;
    this.#hasReceived = true;
    candidate.hasWorked = true;
    for (const earlier of this.#all.slice(0, this.#all.indexOf(candidate))) skipUnlessProven(earlier);
  }

  #onClose(candidate: Candidate, code: number, reason: string): void {
    if (!this.#attempts.delete(candidate)) return;
    if (!candidate.unsupportedReason) this.#failure = [code, reason];
    // codes from 4000 come from the node itself, so another transport would not help
    if (!this.#opened && code < 4000) {
      if (this.#untried.length > 0) return void this.#tryNext();
      if (this.#attempts.size > 0) return;
    }
    // it opened but received nothing, as behind a proxy that buffers streams
    if (this.#opened && !this.#hasReceived && code === CLOSED_ABNORMALLY) skipUnlessProven(candidate);
    this.close(CLOSE.normal, reason);
    const reasons = this.#all.map(({ unsupportedReason }) => unsupportedReason);
    // with `badFrame` the client gives up
    if (reasons.every(Boolean)) this.#events.onClose(CLOSE.badFrame, reasons.join('; '));
    else this.#events.onClose(...(this.#failure ?? [code, reason]));
  }
}

function skipUnlessProven(candidate: Candidate): void {
  const now = performance.now();
  if (!candidate.hasWorked && candidate.skippedUntil <= now) candidate.skippedUntil = now + FAILED_SKIP_MS;
}
