/**
 * A simulated reader without halod's client library. It has one long connection to any node, even one that does not own the
 * channels. The reader only remembers its positions. When the connection ends, it resumes from them at another node.
 */

import { hasContent } from '../../../lib/wire/message-kind.js';
import type { ClientMessage, ServerMessage, WireMessage } from '../../../lib/wire/messages.js';
import { entryOf } from '../checkers/history.js';
import type { DownReason, ProcessPorts, Program } from '../world-hosts.js';
import type { ClientPlan, ClientWorld } from './client-program.js';
import type { StreamMessage } from './node-program.js';

const RETRY_DELAY_MS = 200;
/** How often the reader sends a ping. If it received nothing since the previous ping, it connects to another node. */
const PING_INTERVAL_MS = 2_500;

export class StreamProgram implements Program {
  readonly id: string;
  readonly generation = 1;
  readonly #world: ClientWorld;
  readonly #ports: ProcessPorts;
  /** Channel → position from which to resume; '' before the first one is known. */
  readonly #positions: Map<string, string>;
  /** Number of the current connection. */
  #conn = 0;
  #url = '';
  /** The id of the node at `#url`, while the connection is open. */
  #peer: string | undefined;
  /** When to send the next ping, or to connect again. */
  #wakeAt = 0;
  /** Whether anything has arrived since the last ping. False while there is no connection, so `tick` connects. */
  #hasReceived = false;

  constructor(plan: ClientPlan, world: ClientWorld, ports: ProcessPorts) {
    this.#world = world;
    this.#ports = ports;
    this.id = `client-${ports.host}`;
    this.#positions = new Map(plan.reads.map((channel) => [channel, '']));
  }

  /** This client never publishes. */
  get pending(): number {
    return 0;
  }

  get isReading(): boolean {
    return this.#peer !== undefined && [...this.#positions.values()].every((position) => position !== '');
  }

  start(now: number): void {
    this.#connect(now);
  }

  nextWakeAt(): number {
    return this.#wakeAt;
  }

  tick(now: number): void {
    if (now < this.#wakeAt) return;
    if (!this.#hasReceived) return this.#connect(now);
    this.#hasReceived = false;
    this.#wakeAt = now + PING_INTERVAL_MS;
    this.#send({ type: 'ping' });
  }

  onLinkUp(peer: string, _generation: number, _now: number, dialed?: string): void {
    if (dialed !== this.#url || this.#peer !== undefined) return;
    this.#peer = peer;
    // `relay`: serve this reader without a redirect
    this.#send({ type: 'connect', relay: true });
    for (const [ch, position] of this.#positions) {
      const after = position === '' ? 'now' : 'position';
      this.#world.record({ kind: 'sub', client: this.id, ch, after, withoutLibrary: true });
      this.#send({ type: 'subscribe', channel: ch, after: position || 'now' });
    }
  }

  onLinkDown(peer: string, _why: DownReason, now: number): void {
    if (peer === this.#peer) this.#connectLater(now);
  }

  onDialFailed(url: string, _why: 'refused' | 'timeout' | 'self', now: number): void {
    if (url === this.#url && this.#peer === undefined) this.#connectLater(now);
  }

  onMessage(from: string, message: unknown, now: number): void {
    const m = message as StreamMessage;
    if (from !== this.#peer || m.conn !== this.#conn) return;
    if ('close' in m) return this.#connectLater(now);
    this.#hasReceived = true;
    this.#onServerMessage(JSON.parse(m.text) as ServerMessage, now);
  }

  #onServerMessage(m: ServerMessage, now: number): void {
    const { record } = this.#world;
    switch (m.type) {
      case 'subscribed':
        record({ kind: 'subscribed', client: this.id, ch: m.channel, recovered: m.recovered, position: m.position });
        if (this.#positions.get(m.channel) === '') this.#positions.set(m.channel, m.position);
        return;
      case 'message':
        return this.#onMessage(m);
      case 'gap':
        record({ kind: 'gap', client: this.id, ch: m.channel, reason: m.reason, position: m.position });
        this.#positions.set(m.channel, m.position);
        return;
      case 'position':
        this.#positions.set(m.channel, m.position);
        return;
      case 'error':
        this.#ports.send(this.#peer!, this.#url, { conn: this.#conn, close: 1000, reason: '' } satisfies StreamMessage);
        return this.#connectLater(now);
      default: // the reader needs no other messages
    }
  }

  #onMessage(message: WireMessage): void {
    const { channel, position, data } = message;
    this.#positions.set(channel, position);
    if (message.keep === false || !hasContent(message)) return;
    const { p, n, hash } = data as { p: string; n: number; hash: string };
    const at = entryOf(position);
    this.#world.record({
      kind: 'callback',
      client: this.id,
      ch: channel,
      p,
      n,
      hash,
      ...(at === undefined ? {} : { at }),
    });
  }

  #send(message: ClientMessage): void {
    const text = JSON.stringify(message);
    this.#ports.send(this.#peer!, this.#url, { conn: this.#conn, text } satisfies StreamMessage);
  }

  #connect(now: number): void {
    const { urls } = this.#world;
    this.#peer = undefined;
    this.#hasReceived = false;
    this.#url = urls[this.#conn++ % urls.length]!;
    this.#wakeAt = now + PING_INTERVAL_MS;
    this.#ports.dial(this.#url);
  }

  #connectLater(now: number): void {
    this.#peer = undefined;
    this.#hasReceived = false;
    this.#wakeAt = now + RETRY_DELAY_MS;
  }
}
