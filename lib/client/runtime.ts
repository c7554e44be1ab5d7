/**
 * Runs the core of a client or publisher: gives it the time, random numbers, timers and the application's tokens, and connects it
 * to transports.
 */
import { encodeBase64 } from '../wire/base64.js';
import type { BaseCore } from './core/base-core.js';
import { NEVER } from './core/limits.js';
import type { ConnectionId, ConnectionPorts } from './core/ports.js';
import type { ClientOptions } from './options.js';
import { TokenSource } from './token-source.js';
import type { TransportConnection } from './transports/transport.js';
import type { TransportSelector } from './transports/transport-selector.js';

/** One day. Nodes cap the age at this, and refuse one with more than nine digits. */
const AGE_MS_MAX = 86_400_000;

/** Measures the time since a client's creation. Nodes refuse the client if the app has disconnected its user in that time. */
export function startAgeClock(): () => number {
  const startedAt = performance.now();
  return () => Math.min(AGE_MS_MAX, Math.round(performance.now() - startedAt));
}

/** The longest delay for `setTimeout`, which fires immediately above 2^31 ms. Waking the core too early does no harm. */
const TIMER_MS_MAX = 3_600_000;

/** Runs a task after pending I/O; in a browser, which has no `setImmediate`, in a microtask. */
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
    flushSoon: () => afterTurn(() => this.#runIfOpen((core, now) => core.flush(now))),
    requestToken: () => this.#requestToken(),
  };
  readonly #transports: TransportSelector;
  readonly #tokens: TokenSource | undefined;
  readonly #onTokenError: (error: Error) => void;
  readonly #connections = new Map<ConnectionId, TransportConnection>();
  #core!: BaseCore;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #timerAt = NEVER;

  constructor(
    transports: TransportSelector,
    getToken: ClientOptions['getToken'],
    onTokenError: (error: Error) => void,
  ) {
    this.#transports = transports;
    this.#tokens = getToken && new TokenSource(getToken);
    this.#onTokenError = onTokenError;
  }

  /** The core starts after this turn, so that listeners added right after `connect` get all events. */
  start(core: BaseCore): void {
    this.#core = core;
    queueMicrotask(() => this.#runIfOpen((core, now) => core.start(now)));
  }

  /** Every call to the core goes through here, because its next wake-up may then be earlier. */
  run(call: (now: number) => void): void {
    call(performance.now());
    const at = this.#core.nextWakeAt();
    // waking too early costs less than a new timer for each message
    if (at >= this.#timerAt || this.#core.isClosed) return;
    clearTimeout(this.#timer);
    this.#timerAt = at;
    const delayMs = Math.min(TIMER_MS_MAX, Math.max(0, Math.ceil(at - performance.now())));
    // `afterTurn` lets pending input be read first, so that the node does not seem silent after a pause of this process
    this.#timer = setTimeout(() => afterTurn(() => this.#wake()), delayMs);
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#tokens?.stop();
  }

  #open(conn: ConnectionId, url: string): void {
    // the core ignores late events of a connection that it has closed
    const connection = this.#transports.open(url, {
      onOpen: () => this.#runIfOpen((core, now) => core.onOpen(conn, now)),
      // only the transport selector needs this event
      onWorking: () => {},
      onMessage: (message) => this.#runIfOpen((core, now) => core.onMessage(conn, message, now)),
      onClose: (code, reason) => {
        this.#connections.delete(conn);
        this.#runIfOpen((core, now) => core.onClose(conn, code, reason, now));
      },
    });
    this.#connections.set(conn, connection);
  }

  #requestToken(): void {
    void this.#tokens!.request(
      (token) => this.#runIfOpen((core, now) => core.setToken(token, now)),
      (error) => {
        this.#onTokenError(error);
        this.#runIfOpen((core, now) => core.tokenFailed(error.message, now));
      },
    );
  }

  #wake(): void {
    this.#timerAt = NEVER;
    this.#runIfOpen((core, now) => core.tick(now));
  }

  #runIfOpen(event: (core: BaseCore, now: number) => void): void {
    if (!this.#core.isClosed) this.run((now) => event(this.#core, now));
  }
}

/** `bytes` is a multiple of 3, so base64 needs no padding. */
function randomName(bytes: number): string {
  const array = new Uint8Array(bytes);
  // React Native has no `crypto`; these names must be unique, but need not be secret
  const text = encodeBase64(globalThis.crypto?.getRandomValues?.(array) ?? array.map(() => Math.random() * 256));
  return text.replaceAll('+', '-').replaceAll('/', '_');
}
