/**
 * Brings the answer to a ping to its stream. The client of a stream answers with a request of its own, which a load balancer may
 * pass to any node. So the id of a ping is `NODE.STREAM.NUMBER`. `STREAM` is random, so the request needs no credentials.
 */

import { HalodError } from '../../base/errors.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { Random } from '../../core/runtime/random.js';
import type { NodeId } from '../../wire/ids.js';
import type { PongReceiver, PongRouter } from '../entrances/transports/stream.js';
import type { CoreAccess } from '../process/core-queries.js';
import type { AppCalls } from './calls.js';
import { PeerChannel } from './peer-channel.js';

const NAME_BYTES = 12;
const PING_ID = /^(([\w-]{1,64})\.[\w-]{16})\.(\d{1,15})$/;

type StreamPongsContext = CoreAccess & { readonly random: Random };

export class StreamPongs implements PongRouter {
  readonly #context: () => StreamPongsContext;
  readonly #peers: PeerChannel;
  /** By `NODE.STREAM`. */
  readonly #streams = new Map<string, PongReceiver>();

  constructor(node: AppCalls, context: () => StreamPongsContext) {
    this.#context = context;
    this.#peers = new PeerChannel(node, '#pongs', (id) => this.#deliver(PING_ID.exec(String(id))));
  }

  add(stream: PongReceiver): string {
    const { core, random } = this.#context();
    const name = `${core.id}.${random.name(NAME_BYTES)}`;
    // later, because the core is running
    if (this.#streams.size === 0) queueMicrotask(() => this.#peers.listen());
    this.#streams.set(name, stream);
    return name;
  }

  delete(name: string): void {
    // the last answer may arrive after the end, as when the client replaces its stream to read another channel
    setTimeout(() => this.#streams.delete(name), TIMEOUTS.unreachedAfterMs).unref();
  }

  route(id: string): void {
    const parts = PING_ID.exec(id);
    if (parts === null) throw new HalodError('bad-request', 'id must be the id of a ping event');
    const { core } = this.#context();
    const node = parts[2] as NodeId;
    if (node === core.id) this.#deliver(parts);
    else if (core.membership.get(node) !== undefined) this.#peers.send(node, id);
  }

  #deliver(parts: RegExpExecArray | null): void {
    if (parts !== null) this.#streams.get(parts[1]!)?.onPong(Number(parts[3]));
  }
}
