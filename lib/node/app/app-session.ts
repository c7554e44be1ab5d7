/**
 * A session in the core that reads one channel for the app. The app's listeners may call the core, but not while the core
 * is calling this session, so they get the messages in a microtask.
 */

import { CLOSE, HalodError } from '../../base/errors.js';
import type { Session } from '../../core/clients/session/session.js';
import type { SessionSink } from '../../core/clients/session/types.js';
import { ALL_GRANTS } from '../../core/delivery/grants.js';
import type { Entry } from '../../wire/entry/entry.js';
import type { After, ServerMessage } from '../../wire/messages.js';
import type { Boundary } from '../process/boundary.js';
import type { CoreAccess } from '../process/core-queries.js';

export interface AppSessionContext extends CoreAccess {
  readonly boundary: Boundary;
}

export interface AppSessionPorts {
  onEntry(entry: Entry): void;
  /** Everything except entries, such as `subscribed`, `gap` or an error. */
  onControl(message: ServerMessage): void;
  /** The node cannot serve the channel for now. The session continues once it can. */
  onUnserved?(error: HalodError): void;
  /** The node is leaving its cluster. */
  onDetached(): void;
}

export class AppSession implements SessionSink {
  readonly #context: AppSessionContext;
  readonly #ports: AppSessionPorts;
  readonly #session: Session;
  #pending: (() => void)[] = [];
  #hasEnded = false;

  constructor(channel: string, after: After, context: AppSessionContext, ports: AppSessionPorts) {
    this.#context = context;
    this.#ports = ports;
    const request = {
      user: '',
      grants: ALL_GRANTS,
      relay: true,
      movable: false,
      hidden: true,
      firstConnectedAt: Date.now(),
    };
    this.#session = context.core.openSession(this, request, context.now());
    this.#session.onMessage({ type: 'subscribe', channel, after }, context.now());
  }

  entry(entry: Entry): void {
    this.#defer(() => this.#ports.onEntry(entry));
  }

  send(message: ServerMessage): void {
    this.#defer(() => this.#ports.onControl(message));
  }

  close(code: number, reason: string): void {
    // without a user or a token, a session is only closed by a drain or because the node has reached a limit
    if (code === CLOSE.draining) this.#defer(() => this.#ports.onDetached());
    else this.send({ type: 'error', error: new HalodError('too-many', reason).toBody() });
  }

  onUnserved({ code, message }: HalodError): void {
    this.#defer(() => this.#ports.onUnserved?.(new HalodError(code, message)));
  }

  onUnexpectedError(error: unknown): void {
    this.send({ type: 'error', error: this.#context.boundary.handleError(error).toBody() });
  }

  /** After this, the ports are no longer called. */
  end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#session.onClosed(this.#context.now());
  }

  #defer(deliver: () => void): void {
    this.#pending.push(deliver);
    if (this.#pending.length === 1) queueMicrotask(() => this.#deliver());
  }

  #deliver(): void {
    const pending = this.#pending;
    this.#pending = [];
    for (const deliver of pending) if (!this.#hasEnded) deliver();
  }
}
