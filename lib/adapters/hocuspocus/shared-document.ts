/**
 * A document that is open on one server. All servers get its updates in the same order through a channel, which also
 * records when a server stored the document. So a server that loads the document knows which updates are not in storage
 * yet, even if the server that made them is gone.
 */
import { EventEmitter, once } from 'node:events';
import type { Document } from '@hocuspocus/server';
import { applyAwarenessUpdate, encodeAwarenessUpdate } from 'y-protocols/awareness';
import { applyUpdate, encodeStateAsUpdate, encodeStateVector } from 'yjs';
import type { HalodError, Node } from '../../index.js';
import { ValueChannel } from '../value-channel.js';

/** A message between servers, with one of these fields. */
interface DocumentMessage {
  readonly update?: Uint8Array;
  readonly cursors?: Uint8Array;
  readonly stateless?: string;
  /** The other servers answer with the updates that the sender lacks. */
  readonly stateVector?: Uint8Array;
  readonly step?: 'loading' | 'storing' | 'stored';
}

/** Hocuspocus does not store changes with the source `redis`, because the server where they were made stores them. */
const FROM_OTHERS = { source: 'redis' } as const;
/** Hocuspocus does store changes with the source `local`. Used for updates that a server which is gone may not have stored. */
const RECOVERED = { source: 'local' } as const;
/** How long to wait for another server to store the document, or for this server's own announcement. */
const WAIT_MS_MAX = 10_000;

/** Whether a change came through the channel, and so need not be sent there. */
export function isFromOthers(origin: unknown): boolean {
  return origin === FROM_OTHERS || origin === RECOVERED;
}

export class SharedDocument {
  readonly #id = crypto.randomUUID();
  readonly #document: Document;
  readonly #channel: ValueChannel<readonly [from: string, DocumentMessage]>;
  readonly #steps = new EventEmitter();
  /** Updates that arrived before the document was loaded; null once it is. The first `#storedCount` of them are in storage. */
  #earlyUpdates: Uint8Array[] | null = [];
  #storedCount = 0;
  /** The servers that store the document or wait to, in order, each with the number of early updates at its announcement. */
  readonly #storing = new Map<string, { readonly since: number; readonly earlyCount: number }>();
  #hasFailedToSend = false;

  constructor(node: Node, document: Document) {
    this.#channel = new ValueChannel(node, `hocuspocus#${document.name}`);
    this.#document = document;
    document.once('destroy', () => this.close());
  }

  close(): void {
    this.#channel.close();
  }

  async beforeLoad(): Promise<void> {
    await this.#channel.listen(([from, message], _, time) => this.#onMessage(from, message, time), {
      after: 'start',
      onGap: () => void this.#requestMissingUpdates(),
    });
    await this.#announce('loading');
  }

  async afterLoad(): Promise<void> {
    const early = this.#earlyUpdates!;
    this.#earlyUpdates = null;
    for (const update of early) applyUpdate(this.#document, update, RECOVERED);
    await this.#requestMissingUpdates();
  }

  /** `user` has made the change, or is '' if that is unknown. */
  async sendUpdate(update: Uint8Array, user: string): Promise<void> {
    // after a failure the next change sends the whole document
    const message = { update: this.#hasFailedToSend ? encodeStateAsUpdate(this.#document) : update };
    this.#hasFailedToSend = false;
    try {
      await this.#channel.send([this.#id, message], { as: user }).catch((error: HalodError) => {
        if (error.code !== 'bad-request') throw error;
        // an invalid name must not keep the change from the other servers
        this.#channel.warn(`the result of userOf is ignored, because ${error.message}`);
        return this.#channel.send([this.#id, message]);
      });
    } catch {
      this.#hasFailedToSend = true;
    }
  }

  async sendCursors(clients: readonly number[]): Promise<void> {
    const { awareness } = this.#document;
    // without `meta`, encoding a client's cursor throws
    const withMeta = clients.filter((client) => awareness.meta.has(client));
    // not stored, because clients repeat their cursors every 15 s
    if (withMeta.length > 0) await this.send({ cursors: encodeAwarenessUpdate(awareness, withMeta) }, { keep: false });
  }

  /** Resolves once no other server is storing the document, and this one has all earlier updates. */
  async beforeStore(): Promise<void> {
    // if the announcement fails, store the document without waiting for other servers
    await this.#announce('storing').catch(() => this.#storing.clear());
    for (const [server, announced] of this.#storing) {
      if (server === this.#id) return;
      const signal = AbortSignal.timeout(Math.max(0, announced.since + WAIT_MS_MAX - Date.now()));
      // a server that has finished may already be waiting again, behind this one
      while (this.#storing.get(server) === announced)
        await once(this.#steps, 'stored', { signal }).catch(() => this.#storing.delete(server));
    }
  }

  /** Never rejects. */
  send(message: DocumentMessage, options?: { readonly keep: boolean }): Promise<void> {
    return this.#channel.send([this.#id, message], options).catch(() => undefined);
  }

  async #requestMissingUpdates(): Promise<void> {
    await this.send({ stateVector: encodeStateVector(this.#document) }, { keep: false });
  }

  /** Announces a step and waits until this server receives it too, which means that all earlier messages have arrived. */
  async #announce(step: 'loading' | 'storing'): Promise<void> {
    const received = once(this.#steps, step, { signal: AbortSignal.timeout(WAIT_MS_MAX) });
    await Promise.all([received, this.#channel.send([this.#id, { step }])]);
  }

  #onMessage(from: string, { step, update, cursors, stateless, stateVector }: DocumentMessage, time: number): void {
    if (step !== undefined) this.#onStep(from, step, time);
    if (from === this.#id) return;
    if (this.#earlyUpdates !== null) {
      if (update !== undefined) this.#earlyUpdates.push(update);
      return;
    }
    if (update !== undefined) applyUpdate(this.#document, update, FROM_OTHERS);
    if (cursors !== undefined) applyAwarenessUpdate(this.#document.awareness, cursors, FROM_OTHERS);
    if (stateless !== undefined) for (const client of this.#document.getConnections()) client.sendStateless(stateless);
    if (stateVector === undefined) return;
    void this.send({ update: encodeStateAsUpdate(this.#document, stateVector) }, { keep: false });
    void this.sendCursors([...this.#document.awareness.getStates().keys()]);
  }

  #onStep(from: string, step: DocumentMessage['step'], time: number): void {
    if (step === 'storing') {
      // a server that announces again goes to the end of the order
      this.#storing.delete(from);
      // `time` comes from the cluster's clock; if that is ahead of this server's, the wait must not get longer
      this.#storing.set(from, { since: Math.min(time, Date.now()), earlyCount: this.#earlyUpdates?.length ?? 0 });
    }
    if (step === 'stored') {
      this.#storedCount = Math.max(this.#storedCount, this.#storing.get(from)?.earlyCount ?? 0);
      this.#storing.delete(from);
    }
    // the document is read from storage next, and already contains the first `#storedCount` updates
    if (step === 'loading' && from === this.#id) this.#earlyUpdates = this.#earlyUpdates!.slice(this.#storedCount);
    // `beforeStore` waits for any server's `stored`, and `#announce` for this server's own steps
    if (step === 'stored' || from === this.#id) this.#steps.emit(step!);
  }
}
