/** Ephemeral messages from one node to another, over a channel that only the nodes read. */

import type { NodeId } from '../../wire/ids.js';
import type { AppCalls } from './calls.js';

export class PeerChannel {
  readonly #node: AppCalls;
  readonly #channel: string;
  readonly #onData: (data: unknown) => void;
  #isListening = false;

  constructor(node: AppCalls, channel: string, onData: (data: unknown) => void) {
    this.#node = node;
    this.#channel = channel;
    this.#onData = onData;
  }

  /** Messages to this node are lost until the first call. It must not be called within a step of the core. */
  listen(): void {
    if (this.#isListening) return;
    this.#isListening = true;
    this.#node
      .subscribe(this.#channel)
      .on('error', ({ message }) => this.#node.emit('warning', `cannot read ${this.#channel}: ${message}`, false))
      .on('message', ({ data }) => this.#onData(data));
  }

  send(toNode: NodeId, data: unknown): void {
    // this only fails if the node is overloaded or has stopped, and the message could be lost on its way anyway
    this.#node.publish(this.#channel, data, { keep: false, toNode }).catch(() => undefined);
  }
}
