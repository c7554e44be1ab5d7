/**
 * The users of the demo: each is a client with its own connection, in one room. The ledger records every message that they
 * receive. Speakers have their names from the chat log; readers have numbers as names and never write. The page's slider sets
 * how many users there should be; when there are too many, the one silent for longest leaves.
 */
import { type Client, connect } from '../../lib/client/index.js';
import type { Fleet } from './fleet.js';
import type { Incidents } from './incidents.js';
import type { Ledger } from './ledger.js';
import { type ChatData, type PulseUser, roomChannel } from './page/pulse.js';

/** At most this many users come or go in one call of `adjustCount`. */
const STEP_MAX = 20;
/** After this time, a user speaks even if the subscription is not active yet. */
const CONNECT_TIMEOUT_MS = 10_000;

interface Person {
  readonly name: string;
  readonly room: string;
  readonly client: Client;
  /** Resolves when the user receives the room's messages, or after `CONNECT_TIMEOUT_MS`. */
  readonly ready: Promise<void>;
  /** Number of the node that serves this person; 0 while not connected. */
  node: number;
  /** Number of the node that served this person last; 0 before the first connection. */
  lastNode: number;
  /** 0 for readers, so that they leave before any speaker. */
  spokeAt: number;
}

export class People {
  readonly #people = new Map<string, Person>();
  readonly #fleet: Fleet;
  readonly #ledger: Ledger;
  /** How many users there should be. */
  wanted: number;
  /** The name of the latest reader. */
  #lastReader = 0;
  readonly #incidents: Incidents;

  constructor(wanted: number, fleet: Fleet, ledger: Ledger, incidents: Incidents) {
    this.wanted = wanted;
    this.#fleet = fleet;
    this.#ledger = ledger;
    this.#incidents = incidents;
  }

  list(): PulseUser[] {
    return [...this.#people.values()].map(({ name, room, node }) => ({ name, room, node }));
  }

  /** Names of the users that a node serves. */
  servedBy(node: number): string[] {
    return [...this.#people.values()].filter((person) => person.node === node).map((person) => person.name);
  }

  /** Brings the number of users closer to `wanted`: removes the quietest, or adds readers to these rooms. */
  adjustCount(rooms: readonly string[]): void {
    for (let i = 0; i < STEP_MAX && this.#people.size > this.wanted; i++) this.#removeQuietest();
    for (let i = 0; i < STEP_MAX && this.#people.size < this.wanted; i++) {
      const number = ++this.#lastReader;
      this.#getOrConnect(String(number), rooms[number % rooms.length]!).spokeAt = 0;
    }
  }

  /** Connects this user if needed, and waits until the user is `ready`. */
  enter(nick: string, room: string): Promise<void> {
    return this.#getOrConnect(nick, room).ready;
  }

  /** Publishes a message of this user; `data.n` is its number. @throws the error with which the client gave up */
  async say(nick: string, room: string, data: ChatData): Promise<void> {
    const person = this.#getOrConnect(nick, room);
    person.spokeAt = performance.now();
    await person.ready;
    const n = data.n!;
    this.#ledger.onPublish(room, n, performance.now());
    try {
      await person.client.publish(roomChannel(room), data);
      this.#ledger.onAcknowledged(room, n, performance.now());
    } catch (error) {
      this.#ledger.onGiveUp(room, n);
      throw error;
    }
  }

  #getOrConnect(nick: string, room: string): Person {
    const key = keyOf(nick, room);
    let person = this.#people.get(key);
    if (!person) {
      if (this.#people.size >= this.wanted) this.#removeQuietest();
      person = this.#connect(nick, room);
      this.#people.set(key, person);
    }
    return person;
  }

  #connect(name: string, room: string): Person {
    const client = connect(this.#fleet.urls(), { user: name });
    const messages = client.subscribe(roomChannel(room), { after: 'now' });
    const ready = Promise.withResolvers<void>();
    setTimeout(ready.resolve, CONNECT_TIMEOUT_MS);
    const person: Person = {
      name,
      room,
      client,
      ready: ready.promise,
      node: 0,
      lastNode: 0,
      spokeAt: performance.now(),
    };
    let hasJoined = false;
    messages.on('subscribed', () => {
      hasJoined = true;
      this.#ledger.join(name, room);
      ready.resolve();
    });
    // A user who was kicked or disconnected is owed no more messages. A speaker returns with the next line, unless banned.
    messages.on('error', () => {
      if (hasJoined) this.#incidents.onUserRemoved(name, room);
      this.#remove(person);
      ready.resolve();
    });
    messages.on('message', (message) => {
      // messages of the page's viewers, and announcements, have no number
      const { n } = (message.data ?? {}) as ChatData;
      if (n !== undefined) this.#ledger.onDelivery(name, room, n, performance.now());
    });
    client.on('state', (state) => {
      if (state.state !== 'connected') {
        // a user who moves is shown at the old node until the new one serves
        if (state.state !== 'moving') person.node = 0;
        return;
      }
      person.node = this.#fleet.numberOf(state.url);
      if (person.lastNode !== 0 && person.lastNode !== person.node) this.#ledger.onMove();
      person.lastNode = person.node;
      this.#incidents.onUserConnected(name, person.node);
    });
    return person;
  }

  #removeQuietest(): void {
    this.#remove([...this.#people.values()].reduce((a, b) => (a.spokeAt < b.spokeAt ? a : b)));
  }

  #remove({ name, room, client }: Person): void {
    this.#people.delete(keyOf(name, room));
    this.#ledger.leave(name, room);
    this.#incidents.onUserConnected(name, 0);
    void client.close();
  }
}

function keyOf(name: string, room: string): string {
  return `${name}\n${room}`;
}
