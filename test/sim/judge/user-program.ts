/** A user with the real client core. It loads the state of each channel that it reads as `ChannelState` does, but under virtual time. */

import { ClientCore } from '../../../lib/client/core/core.js';
import type { ClientCoreOptions } from '../../../lib/client/core/ports.js';
import { isBehind, RELOAD_WAITS_MS } from '../../../lib/reader/channel-state.js';
import { KeyValues } from '../../../lib/reader/key-values.js';
import type { ServerMessageOf, WireMessage } from '../../../lib/wire/messages.js';
import { ConnectedProgram } from '../delivery/client-connections.js';
import { type ClientApi, itemOf, READ_LIMIT, type ReadKind, type WriteAnswer } from '../model/callers.js';
import { type ClientError, type ReaderRecord, textsIn, type Write } from '../model/history.js';
import type { World } from '../world.js';
import type { ProcessPorts, Program } from '../world-hosts.js';

interface Room {
  readonly reading: ReaderRecord;
  readonly state: ReadonlyMap<string, unknown>;
  readonly values: KeyValues;
  /** What has arrived since the state was requested; null unless it is being read. */
  loading: WireMessage[] | null;
  isOutdated: boolean;
}

const RELOAD_MS = 1_000;

export class UserProgram extends ConnectedProgram implements Program, ClientApi {
  protected readonly core: ClientCore;
  readonly #world: World;
  readonly #rooms = new Map<string, Room>();

  constructor(
    options: ClientCoreOptions & { readonly user: string },
    errors: ClientError[],
    world: World,
    ports: ProcessPorts,
  ) {
    super(ports);
    this.#world = world;
    this.core = new ClientCore(options, {
      ...this.connectionPorts(),
      onMessage: (channel, message) => this.#onMessage(this.#rooms.get(channel), message),
      onGap: ({ channel, reason }) => {
        const room = this.#rooms.get(channel);
        room?.reading.events.push({ at: this.#time, type: 'gap', reason });
        if (room !== undefined) this.#reload(room);
      },
      onSubscribed: (channel) => {
        const room = this.#rooms.get(channel);
        if (room === undefined || room.reading.subscribedAt <= this.#time) return;
        room.reading.subscribedAt = this.#time;
        this.#reload(room);
      },
      onSubscriptionEnd: (channel) => {
        const room = this.#rooms.get(channel);
        if (room !== undefined) room.reading.endedAt = this.#time;
        this.#rooms.delete(channel);
      },
      onState: () => {
        for (const { reading } of this.#rooms.values()) reading.movedAt?.push(this.#time);
      },
      onMembers: () => undefined,
      onProblem: ({ code }) => void errors.push({ user: options.user, at: this.#time, code }),
    });
  }

  start(now: number): void {
    this.core.start(now);
    this.endTurn(now);
  }

  tick(now: number): void {
    this.core.tick(now);
    this.endTurn(now);
  }

  nextWakeAt(): number {
    return this.core.nextWakeAt();
  }

  write(write: Write, done: (answer: WriteAnswer) => void): void {
    this.#soon((now) =>
      this.core.publish(itemOf(write), (result) => done('error' in result ? result.error : result), now),
    );
  }

  read(kind: ReadKind, channel: string, done: (texts: string[]) => void): void {
    this.#query(kind, channel, (page) => page && done(page.messages.flatMap(({ data }) => textsIn(data))));
  }

  join(reading: ReaderRecord, after: string): void {
    const state = new Map<string, unknown>();
    this.#rooms.set(reading.channel, {
      reading,
      state,
      values: new KeyValues(state),
      loading: null,
      isOutdated: false,
    });
    this.#soon(() => this.core.subscribe(reading.channel, after));
  }

  leave(channel: string): void {
    this.#rooms.delete(channel);
    this.#soon(() => this.core.readers.unsubscribe(channel));
  }

  stateOf(channel: string): string[] {
    return [...this.#rooms.get(channel)!.state.values()].flatMap(textsIn);
  }

  get #time(): number {
    return this.#world.now + this.#world.jumpedMs;
  }

  /** In a turn of its own, because the core must not be called from its callbacks. */
  #soon(call: (now: number) => void, afterMs = 0): void {
    const world = this.#world;
    world.at(world.now + afterMs, () => {
      const process = world.hosts[this.ports.host]!.process!;
      world.deliver(process, () => {
        call(world.now + process.clockOffset);
        this.endTurn(world.now + process.clockOffset);
      });
    });
  }

  /** The states here fit into one page. One that ends early, before a value that is not committed, counts as no answer. */
  #query(kind: ReadKind, channel: string, done: (page: ServerMessageOf<'history'> | undefined) => void): void {
    const request = { type: 'history', channel, limit: READ_LIMIT, ...(kind === 'state' && { after: kind }) } as const;
    this.#soon((now) =>
      this.core.query(
        request,
        (answer) => {
          done('error' in answer || 'more' in answer ? undefined : (answer as ServerMessageOf<'history'>));
        },
        now,
      ),
    );
  }

  #onMessage(room: Room | undefined, message: WireMessage): void {
    if (room === undefined) return;
    const { events } = room.reading;
    // as in the library, a value that a node publishes again only changes the state
    const texts = message.delete || message.repeats !== undefined ? [] : textsIn(message.data);
    for (const text of texts)
      events.push({ at: this.#time, type: 'message', text, id: message.id, user: message.user });
    if (message.delete)
      events.push({ at: this.#time, type: 'deleted', id: message.data as string | null, user: message.user });
    if (message.delete && message.data === null) return this.#reload(room);
    if (!message.delete && message.key === undefined) return;
    room.loading?.push(message);
    room.values.apply(message);
  }

  #reload(room: Room, loadsBehind = 0): void {
    room.isOutdated = room.loading !== null;
    if (room.isOutdated || this.#rooms.get(room.reading.channel) !== room) return;
    const meanwhile: WireMessage[] = [];
    room.loading = meanwhile;
    const read = this.core.readers.get(room.reading.channel)?.position;
    this.#query('state', room.reading.channel, (page) => {
      room.loading = null;
      if (page === undefined) return this.#soon(() => this.#reload(room), RELOAD_MS);
      room.values.reset(page.messages, page.position);
      for (const message of meanwhile) room.values.apply(message);
      const waitMs = isBehind(page.position, read) ? RELOAD_WAITS_MS[loadsBehind] : undefined;
      if (room.isOutdated) this.#reload(room);
      else if (waitMs !== undefined) this.#soon(() => this.#reload(room, loadsBehind + 1), waitMs);
    });
  }
}
