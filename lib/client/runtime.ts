/** Runs the core of a client or publisher: gives it the time, random numbers and timers, and connects it to transports. */
import { encodeBase64 } from '../wire/base64.js';
import type { ServerMessage } from '../wire/client.js';
import { NEVER } from './core/limits.js';
import type { ConnectionId, ConnectionPorts } from './core/ports.js';
import type { TransportConnection } from './transports/transport.js';
import type { TransportSelector } from './transports/transport-selector.js';

/** What the core of the client and that of the publisher have in common. */
export interface RuntimeCore {
  onOpen(conn: ConnectionId, now: number): void;
  onMessage(conn: ConnectionId, message: ServerMessage, now: number): void;
  onClose(conn: ConnectionId, code: number, reason: string, now: number): void;
  tick(now: number): void;
  flush(now: number): void;
  nextWakeAt(): number;
}

/** One day. Nodes cap the age at this, and refuse one with more than nine digits. */
const AGE_MS_MAX = 86_400_000;

/** Measures a client's age since its creation. Nodes refuse it if the app has disconnected its user since then. */
export function startAgeClock(): () => number {
  const startedAt = performance.now();
  return () => Math.min(AGE_MS_MAX, Math.round(performance.now() - startedAt));
}

/** The longest delay for `setTimeout`, which fires immediately above 2^31 ms. Waking the core too early does no harm. */
const TIMER_MS_MAX = 3_600_000;

/** Runs a task at the end of this turn of the event loop. */
const afterTurn: (task: () => void) => void =
  (globalThis as { setImmediate?: typeof queueMicrotask }).setImmediate ?? queueMicrotask;

export class Runtime {
  readonly ports: ConnectionPorts = {
    random: { next: Math.random, name: randomName },
    open: (conn, url) => this.#open(conn, url),
    send: (conn, message) => this.#connections.get(conn)?.send(message),
    close: (conn, code, reason) => {
      this.#connections.get(conn)?.close(code, reason);
      this.#connections.delete(conn);
    },
    flushSoon: () => afterTurn(() => this.#callCore((core) => core.flush(this.now()))),
  };
  readonly #transports: TransportSelector;
  readonly #connections = new Map<ConnectionId, TransportConnection>();
  #core: RuntimeCore | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #timerAt = NEVER;

  constructor(transports: TransportSelector) {
    this.#transports = transports;
  }

  now(): number {
    return performance.now();
  }

  attach(core: RuntimeCore): void {
    this.#core = core;
  }

  /** Must be called after every call to the core, because its next wake-up may now be earlier. */
  reschedule(): void {
    const at = this.#core?.nextWakeAt() ?? NEVER;
    // waking too early costs less than a new timer for each message
    if (at >= this.#timerAt) return;
    clearTimeout(this.#timer);
    this.#timerAt = at;
    this.#timer = setTimeout(() => this.#wake(), Math.min(TIMER_MS_MAX, Math.max(0, Math.ceil(at - this.now()))));
  }

  #open(conn: ConnectionId, url: string): void {
    // ignores late events of a connection that the core has already closed
    const callIfOpen = (call: (core: RuntimeCore) => void): void => {
      if (this.#connections.has(conn)) this.#callCore(call);
    };
    const connection = this.#transports.open(url, {
      onOpen: () => callIfOpen((core) => core.onOpen(conn, this.now())),
      // only the transport selector needs this event
      onWorking: () => {},
      onMessage: (message) => callIfOpen((core) => core.onMessage(conn, message, this.now())),
      onClose: (code, reason) =>
        callIfOpen((core) => {
          this.#connections.delete(conn);
          core.onClose(conn, code, reason, this.now());
        }),
    });
    this.#connections.set(conn, connection);
  }

  #callCore(call: (core: RuntimeCore) => void): void {
    if (this.#core !== undefined) call(this.#core);
    this.reschedule();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#timerAt = NEVER;
    this.#core = undefined;
  }

  #wake(): void {
    this.#timerAt = NEVER;
    this.#callCore((core) => core.tick(this.now()));
  }
}

function randomName(bytes: number): string {
  const array = new Uint8Array(bytes);
  // React Native has no `crypto`; these names must be unique, but need not be secret
  const text = encodeBase64(globalThis.crypto?.getRandomValues?.(array) ?? array.map(() => Math.random() * 256));
  return text.replaceAll('+', '-').replaceAll('/', '_').replace(/=+$/, '');
}
