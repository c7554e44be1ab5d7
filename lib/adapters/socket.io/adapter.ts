/**
 * The adapter for one namespace of one Socket.IO server. With connection state recovery, all servers receive events through
 * the channel of the namespace, which stores them. Without it, events are not stored, and are sent straight to the servers
 * that have clients for them.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { unpack } from 'msgpackr/unpack';
import type { BroadcastOptions, ClusterAdapterOptions, ClusterMessage, ClusterResponse } from 'socket.io-adapter';
import * as library from 'socket.io-adapter';
import type { Node } from '../../index.js';
import { checkVersions, versionAdvice } from '../../libraries/versions.js';
import { encode, type Received, ValueChannel } from '../value-channel.js';
import { Admission, type MiddlewareRunner } from './admission.js';
import { ClientCounts } from './client-counts.js';
import { EmptyRooms, type RoomNote } from './empty-rooms.js';
import { broadcastLocally } from './local-broadcast.js';
import { isAddressedTo, ReconnectBuffer, type SavedSession, SavedSessions } from './saved-sessions.js';
import { nodeOf, Servers } from './servers.js';
import { original, portable, sendablePart } from './values.js';

// a named import that an old version lacks would fail before this check can explain it
if (library.ClusterAdapterWithHeartbeat === undefined) throw new Error(versionAdvice('socket.io-adapter'));
checkVersions('socket.io-adapter');
const { Adapter, MessageType } = library;

/** The options of `createAdapter`. */
export interface AdapterOptions extends ClusterAdapterOptions {
  /** Servers with the same name reach each other. Default: `socket.io`. */
  readonly name?: string;
}

/** Properties of a Socket.IO namespace that its types do not include. */
interface Namespace {
  readonly name: string;
  readonly server: {
    /** Before Socket.IO 4.6, this is not yet set when the main namespace is created. */
    readonly opts?: {
      readonly connectionStateRecovery?: { readonly maxDisconnectionDuration: number };
      readonly parser?: unknown;
    };
  };
  readonly sockets: ReadonlyMap<string, ServerSocket>;
}

interface ServerSocket {
  readonly id: string;
  readonly pid: string;
  readonly data: unknown;
  readonly conn: { close(): void };
  packet(packet: { readonly type: number; readonly data: readonly unknown[] }): void;
}

interface RoomsMessage {
  readonly uid: string;
  readonly type: 'rooms';
  readonly note: RoomNote;
}

/** A heartbeat that a new server sends straight to all nodes. Their servers answer with `isNew: false`. */
interface Introduction {
  readonly uid: string;
  readonly nsp: string;
  readonly type: library.MessageType.HEARTBEAT;
  readonly isNew: boolean;
}

type Broadcast = Extract<ClusterMessage, { type: library.MessageType.BROADCAST }>;
type Message = ClusterMessage | ClusterResponse | RoomsMessage | Introduction;
type RestoredSession = Awaited<ReturnType<library.ClusterAdapterWithHeartbeat['restoreSession']>>;

/** Socket.IO expects null for a session that cannot be restored, although its types do not allow that. */
const NO_SESSION = null as never;
/** The type of packets that carry an event, in the protocol of Socket.IO. */
const EVENT = 2;
/** `socket.io-adapter` does not list a sender with this id as a server. */
const NOT_A_SERVER = 'emitter';
/** `close` waits no longer than this for a cluster that does not answer. */
const CLOSE_MS_MAX = 2_000;

export class HalodAdapter extends library.ClusterAdapterWithHeartbeat {
  declare readonly nsp: Namespace & library.ClusterAdapterWithHeartbeat['nsp'];
  declare protected uid: string;
  readonly #node: Node;
  readonly #channel: ValueChannel<Message>;
  readonly #servers: Servers;
  readonly #admission: Admission;
  /** Sends that wait until this server has its id and receives messages; null from then on. */
  #waitingSends: (() => void)[] | null = [];
  #closing: Promise<void> | null = null;
  /** Settles once this server's `ADAPTER_CLOSE` message is stored. */
  #closeSent: Promise<unknown> = Promise.resolve();
  readonly #clientCounts = new ClientCounts();
  /** Only used without connection state recovery. */
  readonly #emptyRooms = new EmptyRooms((server, note) => {
    this.#channel.sendToNodes({ uid: this.uid, type: 'rooms', note: portable(note) }, [nodeOf(server)]);
  });
  /** Stores the sessions of clients; null if connection state recovery is off. */
  readonly #recovery: SavedSessions | null;
  #lastPersistedPid: string | undefined;
  /** The pending save for each socket whose rooms changed in this turn of the event loop, so that each is saved only once. */
  readonly #pendingSaves = new Map<string, Promise<void>>();
  /** By socket id. */
  readonly #reconnectBuffers = new Map<string, ReconnectBuffer<Received<Broadcast>>>();

  constructor(namespace: object, node: Node, { name = 'socket.io', ...options }: AdapterOptions) {
    super(namespace, options);
    const channel = `${name}#${this.nsp.name}`;
    this.#node = node;
    this.#channel = new ValueChannel(node, channel);
    const recovery = this.nsp.server.opts?.connectionStateRecovery;
    this.#recovery = recovery === undefined ? null : new SavedSessions(node, name, recovery.maxDisconnectionDuration);
    this.#admission = new Admission(namespace as MiddlewareRunner);
    this.on('create-room', (room: string) => this.#emptyRooms.onFirstClient(room));
    this.#servers = new Servers(node, channel, {
      listed: () => this.#otherServers.keys(),
      remove: (server) => this.#remove(server),
      greet: () => super.init(),
      onStopped: () => void this.close(),
    });
    const onGap = (): void => this.#onGap();
    const start = (): void => this.#start();
    // start even if listening fails: the channel then emits a warning, and this server can still send
    this.#channel.listen((...message) => this.#onMessage(...message), { onGap }).then(start, start);
  }

  #start(): void {
    const waiting = this.#waitingSends;
    if (waiting === null) return;
    this.#waitingSends = null;
    this.uid = this.#servers.fullIdOf(this.uid);
    if (this.#closing === null) {
      this.#introduce(this.#servers.start(), { isNew: true });
      void this.#channel.untilNodesReceived().then(() => this.#admission.open());
    }
    for (const send of waiting) send();
  }

  /** Bypasses the channel's owner, because the stored `INITIAL_HEARTBEAT` may be delayed: channels move when a node joins. */
  #introduce(nodes: Iterable<string>, { isNew }: { isNew: boolean }): void {
    this.#channel.sendToNodes({ uid: this.uid, nsp: this.nsp.name, type: MessageType.HEARTBEAT, isNew }, nodes);
  }

  /** Does nothing: the constructor starts the adapter, because Socket.IO before 4.8.2 does not call this method. */
  override init(): void {}

  /** Resolves once all events so far are sent. */
  override close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    super.close();
    this.#servers.close();
    this.#admission.open();
    await Promise.race([this.#closeSent.catch(() => undefined), delay(CLOSE_MS_MAX, null, { ref: false })]);
    // the subscription may be late because channels move when a node joins, but sending does not need it
    if (this.#node.state === 'serving') this.#start();
    if (this.#waitingSends !== null)
      this.#channel.warn('closed before the node served, so no event reached other servers');
    this.#channel.close();
  }

  override async broadcast(packet: unknown, options: BroadcastOptions): Promise<void> {
    const opts = { rooms: [...options.rooms], except: [...(options.except ?? [])], flags: options.flags ?? {} };
    if (opts.flags.local) return this.#deliverHere(packet, opts);
    const message = { type: MessageType.BROADCAST, data: { packet, opts } } as const;
    if (this.#recovery === null) {
      // `publish` would postpone the heartbeat, so servers that do not get this event would consider this server dead
      this.publishAndReturnOffset(message).catch(() => undefined);
      if (this.#hasClientIn(opts.rooms)) this.#deliverHere(packet, opts);
      return;
    }
    try {
      // clients of this server also get the packet through the channel, so that all clients see the same order
      await this.publishAndReturnOffset(message);
    } catch {
      // if no node can store the packet, at least the clients of this server get it
      this.#deliverHere(packet, opts);
    }
  }

  /** Waits until the other servers are known. `fetchSockets` and broadcasts with acknowledgements call this, so they wait too. */
  override async serverCount(): Promise<number> {
    await this.#servers.known;
    return super.serverCount();
  }

  /** Early versions of Socket.IO 4 pass no flags, but `socket.io-adapter` reads them. */
  override fetchSockets(options: BroadcastOptions): Promise<unknown[]> {
    return super.fetchSockets({ flags: {}, ...options });
  }

  /** Uses the same error message as other adapters if some servers do not answer. */
  override async serverSideEmit(packet: unknown[]): Promise<void> {
    const callback = packet.at(-1);
    if (typeof callback !== 'function') return super.serverSideEmit(packet);
    const expected = (await this.serverCount()) - 1;
    const answer = (error: Error | null, responses: unknown[]): void => {
      const text = `timeout reached: only ${responses.length} responses received out of ${expected}`;
      callback(error === null ? null : new Error(text), responses);
    };
    return super.serverSideEmit([...packet.slice(0, -1), answer]);
  }

  /** Returns an empty offset, because the real one is only known when the message arrives. */
  override doPublish(message: ClusterMessage): Promise<string> {
    if (message.type === MessageType.BROADCAST && message.data.requestId !== undefined) {
      const servers = this.#servers.known.then(() => this.#otherServers.keys());
      this.#clientCounts.expect(message.data.requestId, servers, message.data.opts.flags?.timeout);
    }
    const sent = this.#send(message);
    if (message.type === MessageType.ADAPTER_CLOSE) this.#closeSent = sent;
    return sent;
  }

  override async doPublishResponse(requester: string, response: ClusterResponse): Promise<void> {
    try {
      if (response.type === MessageType.FETCH_SOCKETS_RESPONSE) {
        for (const socket of response.data.sockets as { data: unknown; handshake: unknown }[]) {
          socket.data = this.#sendable('data', socket.data);
          socket.handshake = this.#sendable('handshake', socket.handshake);
        }
      }
      this.#channel.sendToNodes({ ...response, data: portable(response.data) } as Message, [nodeOf(requester)]);
    } catch (error) {
      this.#channel.warn(`an answer cannot be sent to another server: ${String(error)}`);
    }
  }

  async #send(given: ClusterMessage): Promise<string> {
    // Socket.IO closes an empty namespace before its last `disconnect` event, whose listeners may still emit. Such
    // an event must not make other servers list this one again.
    const isServer = this.#closing === null;
    try {
      const message = this.#toPortable(given);
      const waiting = this.#waitingSends;
      if (waiting === null) await this.#route(message, isServer);
      else {
        // a copy, because the app may change its values meanwhile
        const copy = unpack(encode(message)) as ClusterMessage;
        await new Promise((resolve) => waiting.push(() => resolve(this.#route(copy, isServer))));
      }
      return '';
    } catch (error) {
      if (!isHeartbeatOrClose(given)) this.#channel.warn(`an event cannot be sent to other servers: ${String(error)}`);
      throw error;
    }
  }

  #route(message: ClusterMessage, isServer: boolean): Promise<void> | void {
    message.uid = isServer ? this.uid : NOT_A_SERVER;
    if (this.#recovery !== null) return this.#channel.send(message, { keep: mustBeKept(message) });
    // heartbeats are stored so that none is lost, because events are only sent to servers whose heartbeats arrive
    if (isHeartbeatOrClose(message)) return this.#channel.send(message);
    if (message.type === MessageType.SOCKETS_JOIN) this.#emptyRooms.onJoinRequest(message.data.rooms);
    this.#channel.sendToNodes(message, this.#nodesFor(message));
  }

  #toPortable(message: ClusterMessage): ClusterMessage {
    if (!('data' in message)) return message;
    const isJson = message.type === MessageType.BROADCAST && this.nsp.server.opts?.parser === undefined;
    const data = portable(message.data, isJson);
    return data === message.data ? message : ({ ...message, data } as ClusterMessage);
  }

  #sendable(field: 'data' | 'handshake', value: unknown): unknown {
    return sendablePart(value, (key) => {
      const name = key === '' ? `socket.${field}` : `socket.${field}[${JSON.stringify(key)}]`;
      this.#channel.warn(`${name} is left out of fetchSockets and recovered sessions, because it cannot be serialized`);
    });
  }

  // a session is saved whenever its rooms change, because a server that is killed cannot save it at the end

  override addAll(id: string, rooms: Set<string>): void {
    super.addAll(id, rooms);
    void this.#saveSession(id);
    const socket = this.nsp.sockets.get(id);
    const buffer = this.#reconnectBuffers.get(id);
    if (socket === undefined || buffer === undefined) return;
    this.#reconnectBuffers.delete(id);
    // the client has reconnected, so send what arrived meanwhile
    for (const event of this.#eventsFor([...this.socketRooms(id)!], buffer.events))
      socket.packet({ type: EVENT, data: event });
  }

  override delAll(id: string): void {
    super.delAll(id);
    this.#reconnectBuffers.delete(id);
    // Socket.IO persists a session just before this call, unless the client or the server has ended it on purpose
    const pid = this.nsp.sockets.get(id)?.pid;
    if (pid !== undefined && pid !== this.#lastPersistedPid) void this.#recovery?.delete(pid);
    this.#lastPersistedPid = undefined;
  }

  /** With state recovery, `await socket.leave(room)` resolves once a recovered session can no longer contain the room. */
  override del(id: string, room: string): Promise<void> | void {
    super.del(id, room);
    return this.#saveSession(id);
  }

  override persistSession(session: SavedSession): void {
    this.#lastPersistedPid = session.pid;
    void this.#recovery?.save({ ...session, data: this.#sendable('data', session.data) });
  }

  override async restoreSession(pid: string, offset: string): Promise<RestoredSession> {
    // a recovered client may skip the middleware, where new clients wait for admission
    await this.#admission.opened();
    const session = await this.#recovery?.take(pid).catch(() => undefined);
    if (session === undefined) return NO_SESSION;
    // the client may have events that this server has not received yet; catch up first, or it would get them twice
    try {
      await this.#channel.untilCaughtUp();
    } catch {
      return NO_SESSION;
    }
    const buffer = new ReconnectBuffer<Received<Broadcast>>();
    this.#reconnectBuffers.set(session.sid, buffer);
    const missed = (await this.#channel.valuesAfter(offset).catch(() => null)) as Received<Broadcast>[] | null;
    if (missed === null) {
      this.#reconnectBuffers.delete(session.sid);
      return NO_SESSION;
    }
    buffer.exclude(missed);
    return { ...session, missedPackets: this.#eventsFor(session.rooms, missed) } as unknown as RestoredSession;
  }

  /** The events for these rooms: the arguments of each, followed by its offset, as Socket.IO sends them. */
  #eventsFor(rooms: readonly string[], messages: readonly Received<Broadcast>[]): unknown[][] {
    return messages
      .filter(({ value }) => isRecoverable(value))
      .map(({ value, position }) => ({ ...original(value.data), position }))
      .filter(({ opts }) => isAddressedTo(rooms, opts))
      .map(({ packet, position }) => [...(packet as { data: unknown[] }).data, position]);
  }

  #saveSession(id: string): Promise<void> | undefined {
    if (this.#recovery === null) return undefined;
    if (!this.#pendingSaves.has(id)) this.#pendingSaves.set(id, this.#saveAtEndOfTurn(id));
    return this.#pendingSaves.get(id);
  }

  async #saveAtEndOfTurn(id: string): Promise<void> {
    // the namespace does not have the socket and its data any earlier
    await new Promise(setImmediate);
    this.#pendingSaves.delete(id);
    const socket = this.nsp.sockets.get(id);
    const rooms = this.socketRooms(id);
    if (socket === undefined || rooms === undefined) return;
    const data = this.#sendable('data', socket.data);
    await this.#recovery!.save({ sid: id, pid: socket.pid, rooms: [...rooms], data, isConnected: true });
  }

  /** `socket.io-adapter` has this property, but not in its types. */
  get #otherServers(): ReadonlyMap<string, unknown> {
    return (this as unknown as { readonly nodesMap: ReadonlyMap<string, unknown> }).nodesMap;
  }

  /** Treats a server as closed, so that pending requests stop waiting for it. */
  #remove(uid: string): void {
    const nsp = this.nsp.name;
    this.onMessage({ uid, nsp, type: MessageType.ADAPTER_CLOSE });
    for (const requestId of this.#clientCounts.takeRequestsFor(uid))
      this.onResponse({ uid, nsp, type: MessageType.BROADCAST_CLIENT_COUNT, data: { requestId, clientCount: 0 } });
  }

  /** The nodes of all other servers, except those with no client in the message's rooms. A message without rooms goes to all. */
  #nodesFor(message: ClusterMessage): Set<string> {
    const rooms = isPlainBroadcast(message) ? message.data.opts.rooms : [];
    const nodes = this.#servers.nodesOfUnlisted();
    for (const server of this.#otherServers.keys()) {
      if (!this.#emptyRooms.areEmptyAt(server, rooms)) nodes.add(nodeOf(server));
    }
    return nodes;
  }

  #onMessage(message: Message, offset: string, _time: number, id: string): void {
    // the first messages may arrive before `listen` has resolved, and answers to them need the final id
    this.#start();
    const { uid: sender } = message;
    // without state recovery, the clients of this server already have its own events
    if (sender === this.uid && this.#recovery === null) return;
    if (message.type === 'rooms') return this.#emptyRooms.onNote(sender, original(message.note));
    if ('isNew' in message && message.isNew && this.#closing === null)
      this.#introduce([nodeOf(sender)], { isNew: false });
    if ('data' in message) message.data = original(message.data);
    if (message.type === MessageType.INITIAL_HEARTBEAT) this.#servers.onGreeting(sender);
    if (message.type === MessageType.ADAPTER_CLOSE) this.#servers.onClosed(sender);
    if (message.type === MessageType.BROADCAST_CLIENT_COUNT) this.#clientCounts.onCount(message.data.requestId, sender);
    const request = message as ClusterMessage;
    try {
      if (isPlainBroadcast(request)) this.#onBroadcast(request, offset, id);
      // `onMessage` also handles responses
      else this.onMessage(request, offset);
    } finally {
      this.#servers.afterMessageFrom(sender);
    }
  }

  #onBroadcast(request: Broadcast, offset: string, id: string): void {
    const { uid: sender } = request;
    const { opts } = request.data;
    const packet = request.data.packet as { data: unknown[] };
    if (this.#reconnectBuffers.size > 0 && isRecoverable(request)) {
      // keep a copy, because the offset is added to the packet itself below
      const event = { ...packet, data: [...packet.data] };
      const value: Broadcast = { ...request, data: { packet: event, opts } };
      for (const buffer of this.#reconnectBuffers.values()) buffer.add({ value, position: offset, id });
    }
    // the base class does not get this event, so a heartbeat shows it that the sender is alive
    this.onMessage({ uid: sender, nsp: request.nsp, type: MessageType.HEARTBEAT });
    if (this.#hasClientIn(opts.rooms)) {
      if (this.#recovery !== null && isRecoverable(request)) packet.data.push(offset);
      this.#deliverHere(packet, opts);
    } else if (this.#recovery === null && sender !== NOT_A_SERVER) this.#emptyRooms.onUnneededEvent(sender, opts.rooms);
  }

  /** An event without rooms is for all clients. */
  #hasClientIn(rooms: readonly string[]): boolean {
    return rooms.length === 0 || rooms.some((room) => this.rooms.has(room));
  }

  #deliverHere(packet: unknown, { rooms, except, flags }: Broadcast['data']['opts']): void {
    const options = { rooms: new Set(rooms), except: new Set(except), flags: { ...flags, local: true } };
    try {
      const isSent = broadcastLocally(this, packet as object, options);
      // `super.broadcast` is asynchronous, and would turn an error into an unhandled rejection
      if (!isSent) Adapter.prototype.broadcast.call(this, packet, options);
    } catch (error) {
      this.#channel.warn(`an event cannot be sent to clients: ${String(error)}`);
    }
  }

  /**
   * This server fell so far behind that events for its clients are no longer kept. So it closes their connections, and they
   * reconnect by themselves. `socket.recovered` then tells the app whether a client missed something.
   */
  #onGap(): void {
    if (this.#recovery === null) return;
    for (const socket of this.nsp.sockets.values()) socket.conn.close();
  }
}

function isHeartbeatOrClose({ type }: ClusterMessage): boolean {
  return type === MessageType.INITIAL_HEARTBEAT || type === MessageType.HEARTBEAT || type === MessageType.ADAPTER_CLOSE;
}

/**
 * With connection state recovery: whether a message must be stored. Heartbeats need not be, because events reach all servers
 * through the channel, even if heartbeats were lost.
 */
function mustBeKept(message: ClusterMessage): boolean {
  if (message.type === MessageType.HEARTBEAT) return false;
  return message.type !== MessageType.BROADCAST || message.data.opts.flags?.volatile !== true;
}

/** A broadcast without acknowledgements. Others need an answer from every server, even one without recipients. */
function isPlainBroadcast(message: ClusterMessage): message is Broadcast {
  return message.type === MessageType.BROADCAST && message.data.requestId === undefined;
}

/** Whether clients that missed the event can get it later. Socket.IO adds an offset to such events only. */
function isRecoverable(message: unknown): message is Broadcast {
  if (!isPlainBroadcast(message as ClusterMessage) || !mustBeKept(message as ClusterMessage)) return false;
  const { type, id } = (message as Broadcast).data.packet as { type: number; id?: number };
  return type === EVENT && id === undefined;
}
