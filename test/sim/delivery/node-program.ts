/**
 * Runs the real node core as a program of the simulated world, and lets it serve simulated clients. Frames between nodes have
 * their real bytes. All connections of a client to a node share the link between the two hosts, and their messages are real JSON.
 */

import { withAddedAge } from '../../../lib/core/clients/session/publish-batch.js';
import type { Session } from '../../../lib/core/clients/session/session.js';
import type { SessionSink } from '../../../lib/core/clients/session/types.js';
import { describeEvent } from '../../../lib/core/cluster/events.js';
import { labelledVersion } from '../../../lib/core/cluster/membership/deployment-label.js';
import type { MembershipTiming } from '../../../lib/core/cluster/membership/options.js';
import type { Member } from '../../../lib/core/cluster/membership/types.js';
import { Core } from '../../../lib/core/core.js';
import { ALL_GRANTS } from '../../../lib/core/delivery/grants.js';
import type { HistoryResult } from '../../../lib/core/delivery/history/history-answer.js';
import type { NodePorts } from '../../../lib/core/host/ports.js';
import type { ChannelsOptions } from '../../../lib/core/log/options.js';
import type { ResultCallback } from '../../../lib/core/runtime/result.js';
import { entryFields, messageJson, readJsonFrame, serverJson } from '../../../lib/wire/client/codec-json.js';
import type { AppendResult, Entry } from '../../../lib/wire/entry/entry.js';
import { positionAfter } from '../../../lib/wire/entry/entry.js';
import type { NodeId } from '../../../lib/wire/ids.js';
import type { After, ClientMessage, ServerMessage } from '../../../lib/wire/messages.js';
import { formatPosition } from '../../../lib/wire/position/position.js';
import { savedMembershipOn } from '../membership/cluster-memory.js';
import { fakeSignature, idOfKey, idOfNumber, keyOfNumber, verifyFakeSignature } from '../membership/member-program.js';
import { SCALING_DEFAULTS } from '../scaling-defaults.js';
import type { DownReason, ProcessPorts, Program } from '../world-hosts.js';
import { type CallMessage, HttpCalls } from './calls.js';
import { journalOn } from './disk.js';
import { Inspection, isListed, type Removal } from './inspection.js';

/** A message between a client and a node on connection `conn` of the client. */
export type StreamMessage =
  | { readonly conn: number; readonly text: string }
  | { readonly conn: number; readonly close: number; readonly reason: string };

export interface DeliveryNodeOptions {
  readonly slots: number;
  readonly channels: ChannelsOptions;
  readonly timing: MembershipTiming;
  readonly seeds: readonly string[];
  readonly zone?: string;
  readonly deployment?: string | undefined;
  readonly newcomerMs?: number | undefined;
  readonly sessionsPerSecond: number;
  readonly newcomers?: NodePorts['newcomers'];
  /** Whether the node keeps a journal on the disk of its host. */
  readonly journal?: boolean;
  /** How long the app now takes to check a frame of publishes. Later messages of that client wait behind it, except pings. */
  hookMs?(): number;
  /** Receives the node's logs and state changes. */
  log(host: number, topic: string, text: string): void;
  /** The node has stored the entry, as owner or as copy. */
  onStored?(entry: Entry): void;
  /** An app asks this node to delete a channel's history. Returns a function to call with the result. */
  onDelete?(channel: string): (isDone: boolean) => void;
  /** The node's retention has removed messages. */
  onRemoved?(host: number, removal: Removal): void;
}

/** Receives the answer to a query for history, unless it is an error. `oldest`: the position of the first message, if any. */
export type HistoryCallback = (
  messages: readonly (readonly [publisher: string, n: number])[],
  position: string,
  oldest: string | undefined,
) => void;

/** The publisher and number of a simulated message. */
export function nameOf({ data }: Pick<Entry, 'data'>): readonly [publisher: string, n: number] {
  const { p, n } = JSON.parse(data as string) as { p: string; n: number };
  return [p, n];
}

/** How long a node takes to read its journal. */
export const JOURNAL_READ_MS = 300;

const isClient = (id: string): boolean => id.startsWith('client-');

export class DeliveryNodeProgram implements Program {
  readonly isNode = true;
  readonly id: NodeId;
  readonly generation: number;
  readonly core: Core;
  readonly #options: DeliveryNodeOptions;
  readonly #ports: ProcessPorts;
  readonly #sessions = new Map<string, { session: Session; client: string }>();
  /** Connections that this node has closed. Messages that the client had already sent on them are ignored. */
  readonly #ended = new Set<string>();
  readonly #calls: HttpCalls;
  /** Messages that wait for the app's hook, in the order of their times. */
  readonly #hooked: { readonly key: string; readonly message: ClientMessage; readonly dueAt: number }[] = [];
  /** Inputs that arrive while the node reads its journal; undefined after that. */
  #deferredInputs: ((now: number) => void)[] | undefined;
  #serveAt = 0;
  /** Peers whose silent link this node has cut. The core must see it as broken (`closed`), not closed on purpose (`idle`). */
  readonly #cutLinks = new Set<string>();
  #flushWanted = false;
  #exitWanted = false;
  readonly inspection: Inspection;
  #ownedSlots = 0;

  constructor(options: DeliveryNodeOptions, ports: ProcessPorts) {
    this.#options = options;
    this.#ports = ports;
    const key = keyOfNumber(ports.host);
    this.id = idOfNumber(ports.host);
    const previous = (ports.disk.get('generation') as number | undefined) ?? 0;
    this.generation = Math.max(previous + 1, Math.floor(ports.wallNow()));
    ports.disk.set('generation', this.generation);
    this.core = new Core(
      {
        membership: {
          cluster: 'sim',
          id: this.id,
          key,
          generation: this.generation,
          url: ports.url,
          weight: 1,
          zone: options.zone ?? '',
          version: labelledVersion('2.0.0', options.deployment ?? ''),
          seeds: options.seeds.filter((url) => url !== ports.url),
          timing: options.timing,
        },
        table: { slots: options.slots, copies: options.channels.copies, loadTolerance: 0 },
        channels: options.channels,
        relay: false,
        sessionsPerSecond: options.sessionsPerSecond,
        tokenLifetimeMs: 86_400_000,
        newcomerMs: options.newcomerMs,
        drainTimeoutMs: 8_000,
        scaling: SCALING_DEFAULTS,
      },
      this.#nodePorts(key, options),
    );
    this.inspection = new Inspection(this.core.channels);
    this.#calls = new HttpCalls({ core: this.core, send: (to, message) => ports.send(to, '', message) });
  }

  start(now: number): void {
    const records = this.#options.journal ? journalOn(this.#ports).records() : [];
    if (records.length === 0) return this.#serve(now);
    this.core.restore(records, now);
    this.#deferredInputs = [];
    this.#serveAt = now + JOURNAL_READ_MS;
  }

  /** Starts the core, and handles the inputs that arrived while it read its journal. */
  #serve(now: number): void {
    const early = this.#deferredInputs ?? [];
    this.#deferredInputs = undefined;
    this.core.start(now);
    for (const handle of early) handle(now);
    this.#endTurn(now);
  }

  tick(now: number): void {
    if (this.#deferredInputs !== undefined) return now < this.#serveAt ? undefined : this.#serve(now);
    if (now >= this.core.nextWakeAt()) this.core.tick(now);
    this.#calls.tick(now);
    while (this.#hooked[0] !== undefined && this.#hooked[0].dueAt <= now) {
      const { key, message } = this.#hooked.shift()!;
      this.#sessions.get(key)?.session.onMessage(message, now);
    }
    this.#endTurn(now);
  }

  get isReadingJournal(): boolean {
    return this.#deferredInputs !== undefined;
  }

  nextWakeAt(): number {
    if (this.#deferredInputs !== undefined) return this.#serveAt;
    return Math.min(
      this.core.nextWakeAt(),
      this.#calls.nextWakeAt(),
      this.#hooked[0]?.dueAt ?? Number.POSITIVE_INFINITY,
    );
  }

  onLinkUp(peer: string, generation: number, now: number, dialed?: string): void {
    if (this.#deferredInputs !== undefined)
      return void this.#deferredInputs.push((at) => this.onLinkUp(peer, generation, at, dialed));
    if (!isClient(peer)) this.core.onLinkUp(peer as NodeId, generation, now, dialed);
    this.#endTurn(now);
  }

  onLinkDown(peer: string, why: DownReason, now: number): void {
    if (this.#deferredInputs !== undefined)
      return void this.#deferredInputs.push((at) => this.onLinkDown(peer, why, at));
    if (isClient(peer)) this.#closeSessions(peer, now);
    else this.core.onLinkDown(peer as NodeId, this.#cutLinks.delete(peer) ? 'closed' : why, now);
    this.#endTurn(now);
  }

  onDialFailed(url: string, why: 'refused' | 'timeout' | 'self', now: number): void {
    this.core.onDialFailed(url, why, now);
    this.#endTurn(now);
  }

  onMessage(from: string, message: unknown, now: number): void {
    if (this.#deferredInputs !== undefined)
      return void this.#deferredInputs.push((at) => this.onMessage(from, message, at));
    if (isClient(from)) {
      const m = message as StreamMessage | CallMessage;
      if ('call' in m) this.#calls.onCall(from, m, now);
      else this.#onStream(from, m, now);
    } else this.core.onFrame(from as NodeId, message as Uint8Array, now);
    this.#endTurn(now);
  }

  onCommand(command: string, now: number): void {
    if (this.#deferredInputs !== undefined) return;
    if (command === 'drain') this.core.drain(now);
    if (command.startsWith('delete ')) this.#delete(command.slice('delete '.length), now);
    if (command.startsWith('overlook ')) this.#overlook(command.slice('overlook '.length));
    this.#endTurn(now);
  }

  /** Does the same as `DELETE /v1/history/{channel}`. */
  #delete(channel: string, now: number): void {
    const onDone = this.#options.onDelete?.(channel);
    const message = { channel, user: '', explicitId: this.core.newId(), publisher: '', seq: 0 };
    const done = ({ ok }: AppendResult): void => onDone?.(ok);
    this.core.publish({ ...message, data: 'null', kind: 'deletion', firstTriedAt: now, done }, now);
  }

  /** Does the same as `GET /v1/history/{channel}`. */
  history(channel: string, after: After, limit: number, now: number, answer: HistoryCallback): void {
    const done: ResultCallback<HistoryResult> = (result) => {
      if (!result.ok) return;
      const { position } = result.value;
      const entries = result.value.entries.filter(isListed);
      answer(entries.map(nameOf), formatPosition(position), entries[0] && positionAfter(entries[0]));
    };
    this.core.history(channel, after, limit, done, now);
    this.#endTurn(now);
  }

  /** Runs one turn of an app in the node's own process, unless the node still reads its journal. */
  withCore(run: (core: Core, now: number) => void, now: number): void {
    if (this.#deferredInputs !== undefined) return;
    run(this.core, now);
    this.#endTurn(now);
  }

  /** Simulates a bug in membership: from now on the node does not know of this host. `nobody` ends that. */
  #overlook(host: string): void {
    const { membership } = this.core;
    const id = host === 'nobody' ? '' : idOfNumber(Number(host));
    membership.members = () =>
      Object.getPrototypeOf(membership)
        .members.call(membership)
        .filter((m: Member) => m.id !== id);
  }

  #onStream(from: string, m: StreamMessage, now: number): void {
    const key = `${from}/${m.conn}`;
    if ('close' in m) {
      const closed = this.#sessions.get(key);
      this.#sessions.delete(key);
      this.#ended.delete(key);
      closed?.session.onClosed(now);
      return;
    }
    // a client that has restarted numbers its connections from 1 again
    if (m.text.startsWith('{"type":"connect"')) this.#ended.delete(key);
    if (this.#ended.has(key)) return;
    const messages: ClientMessage[] = [];
    readJsonFrame(m.text, {
      message: (message) => void messages.push(message),
      onInvalidMessage: (error) => {
        throw new Error(`the node refuses a message of the client: ${error.message}`);
      },
    });
    for (const message of messages) {
      const open = this.#sessions.get(key);
      if (open === undefined) this.#openSession(from, m.conn, message, now);
      else if (!this.#waitsForHook(key, message, now)) open.session.onMessage(message, now);
    }
  }

  #waitsForHook(key: string, message: ClientMessage, now: number): boolean {
    const hookMs = message.type === 'publish' ? (this.#options.hookMs?.() ?? 0) : 0;
    if (message.type === 'ping' || (hookMs === 0 && !this.#hooked.some((other) => other.key === key))) return false;
    const dueAt = Math.max(now + hookMs, this.#hooked.at(-1)?.dueAt ?? 0);
    const later =
      message.type === 'publish' ? { ...message, messages: withAddedAge(message.messages, dueAt - now) } : message;
    this.#hooked.push({ key, message: later, dueAt });
    return true;
  }

  #openSession(from: string, conn: number, message: ClientMessage, now: number): void {
    const connect = message.type === 'connect' ? message : undefined;
    let closed = false;
    const key = `${from}/${conn}`;
    const post = (text: string) => {
      if (!closed) this.#ports.send(from, '', { conn, text } satisfies StreamMessage);
    };
    const sink: SessionSink = {
      entry: (entry: Entry) => post(messageJson(entryFields(entry))),
      send: (m: ServerMessage) => post(serverJson(m)),
      close: (code, reason) => {
        if (!closed) this.#ports.send(from, '', { conn, close: code, reason } satisfies StreamMessage);
        closed = true;
        this.#sessions.delete(key);
        this.#ended.add(key);
      },
    };
    const session = this.core.openSession(
      sink,
      {
        user: connect?.user ?? '',
        grants: ALL_GRANTS,
        firstConnectedAt: 0,
        relay: connect?.relay ?? false,
        movable: true,
        ...(connect?.after === undefined ? {} : { after: connect.after }),
      },
      now,
    );
    if (closed) return;
    this.#sessions.set(key, { session, client: from });
    if (connect === undefined) session.onMessage(message, now);
  }

  #closeSessions(client: string, now: number): void {
    for (const [key, open] of this.#sessions) {
      if (open.client !== client) continue;
      this.#sessions.delete(key);
      open.session.onClosed(now);
    }
    // a client that starts again numbers its connections from 1
    for (const key of this.#ended) if (key.startsWith(`${client}/`)) this.#ended.delete(key);
    this.#calls.onLinkDown(client, now);
  }

  /** Sends one frame to each peer, and reports changes to the checkers. */
  #endTurn(now: number): void {
    const { onStored, onRemoved } = this.#options;
    const { inspection } = this;
    if (onStored !== undefined) for (const entry of inspection.newEntries()) if (isListed(entry)) onStored(entry);
    // a flush may request another one; the limit prevents an endless loop
    for (let round = 0; round < 8 && (this.#flushWanted || this.#calls.endTurn(now)); round++) {
      this.#flushWanted = false;
      this.core.flush(now);
    }
    if (onRemoved !== undefined) for (const removal of inspection.removals()) onRemoved(this.#ports.host, removal);
    let ownedSlots = 0;
    for (const { own, isServed } of this.core.channels.store.slots) if (own !== null && isServed) ownedSlots++;
    // triggers can wait for this event: the node has stopped serving slots
    if (ownedSlots < this.#ownedSlots) this.#ports.reportEvent('fence');
    this.#ownedSlots = ownedSlots;
    if (this.#exitWanted) this.#ports.exit();
  }

  #nodePorts(key: Uint8Array, options: DeliveryNodeOptions): NodePorts {
    const ports = this.#ports;
    return {
      random: ports.random,
      ...(options.journal ? { journal: journalOn(ports), savedMembership: savedMembershipOn(ports) } : {}),
      ...(options.newcomers && { newcomers: options.newcomers }),
      sendFrame: (peer, url, bytes) => ports.send(peer, url, new Uint8Array(bytes)),
      closeLink: (peer, why, reason) => {
        if (why === 'misbehaved') options.log(ports.host, 'misbehaved', reason);
        ports.close(peer);
      },
      closeStuckLink: (peer) => {
        this.#cutLinks.add(peer);
        ports.close(peer);
      },
      dial: (url) => ports.dial(url),
      flushSoon: () => {
        this.#flushWanted = true;
      },
      flushSessions: () => undefined,
      sign: (bytes) => fakeSignature(key, bytes),
      verify: verifyFakeSignature,
      nodeIdOf: idOfKey,
      wallNow: () => Math.floor(ports.wallNow()),
      onStateChange: (state) => {
        options.log(ports.host, 'state', state);
        if (state === 'left') this.#exitWanted = true;
      },
      onDrainProgress: () => undefined,
      onSuperseded: () => {
        this.#exitWanted = true;
      },
      onEvent: (event) => options.log(ports.host, event.type, describeEvent(event)),
      log: (topic, text) => options.log(ports.host, topic, text),
    };
  }
}
