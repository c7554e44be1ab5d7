/** Random operations of users and apps, as data. Each workload has its own subset of them, and knows nothing of faults. */
import type { SeededRandom } from '../world-random.js';
import type { Write } from './history.js';

interface Caller {
  readonly channel: string;
  /** '' for the app. */
  readonly user: string;
  /** Set for plain HTTP: the number of the node to ask first. Otherwise the user's client of the library makes the call. */
  readonly node?: number;
}

export interface WriteOperation extends Caller, Pick<Write, 'kind' | 'bytes' | 'id' | 'key' | 'ifAbsent' | 'isBound'> {
  readonly number: number;
  /** The number of the write to edit or delete. */
  readonly of?: number;
}

export type Operation =
  | WriteOperation
  | (Caller & { readonly kind: 'history' | 'state' })
  | (Caller & { readonly kind: 'join'; readonly after: string })
  | (Caller & { readonly kind: 'leave' });

export const USERS = ['ann', 'bob', 'cy'] as const;

/** The greatest weight of each kind of operation. */
const WEIGHTS = {
  publish: 8,
  burst: 2,
  repeat: 3,
  set: 8,
  bind: 3,
  lock: 6,
  remove: 2,
  edit: 3,
  delete: 3,
  clear: 1,
  end: 0.7,
  history: 5,
  state: 5,
  move: 1.5,
};
type Choice = keyof typeof WEIGHTS;
const SMALL_BYTES = 12;

export class OperationMix {
  readonly #random: SeededRandom;
  readonly #channels: readonly string[];
  readonly #weights: (readonly [Choice, number])[];
  readonly #writes: WriteOperation[] = [];
  readonly #reading = new Set<string>();
  readonly #shares: Readonly<Record<'http' | 'ownId' | 'oldId' | 'large', number>>;
  readonly #keys: number;
  readonly #largeBytes: number;
  #number: number;

  /** Its writes have the numbers after `number`. */
  constructor(random: SeededRandom, channels: readonly string[], largeBytes: number, number = 0) {
    this.#random = random;
    this.#channels = channels;
    this.#largeBytes = largeBytes;
    this.#number = number;
    const all = Object.entries(WEIGHTS) as [Choice, number][];
    const chosen = all.filter(([choice]) => ['history', 'state'].includes(choice) || random.chance(0.6));
    this.#weights = chosen.map(([choice, weight]) => [choice, weight * random.between(0.2, 1)]);
    this.#weights.push([random.pick(['publish', 'set']), 2]);
    this.#shares = {
      http: random.pick([0.1, 0.5, 0.9]),
      ownId: random.pick([0.1, 0.5, 1]),
      oldId: random.pick([0, 0.1, 0.4]),
      large: random.pick([0, 0.3, 0.6]),
    };
    this.#keys = random.pick([1, 2, 5]);
  }

  /** Most users read most channels from the beginning. */
  opening(): Operation[] {
    const all = USERS.flatMap((user) => this.#channels.map((channel) => ({ user, channel })));
    return all.filter(() => this.#random.chance(0.7)).map(({ user, channel }) => this.#move(user, channel));
  }

  /** Operations to begin at about the same time. */
  next(): Operation[] {
    const random = this.#random;
    const channel = random.pick(this.#channels);
    const key = `key${random.below(this.#keys)}`;
    const choice = this.#choose();
    switch (choice) {
      case 'history':
      case 'state':
        return [{ kind: choice, ...this.#caller(channel) }];
      case 'move':
        return [this.#move(random.pick(USERS), channel)];
      case 'publish':
      case 'end':
        return [this.#write(choice, this.#caller(channel))];
      case 'burst':
        return Array.from({ length: 2 + random.below(8) }, () => this.#write('publish', this.#caller(channel)));
      case 'repeat': {
        const first = this.#earlier((write) => write.channel === channel && write.id !== undefined && !write.of);
        if (first === undefined) return [];
        const { kind, user, id, key } = first;
        return [this.#write(kind, this.#caller(channel, user), { user, id, key })];
      }
      case 'set':
        return [this.#write(choice, this.#caller(channel), { key })];
      case 'remove': {
        // also the keys of old races, which nothing sets again
        const sets = this.#writes.filter((write) => write.channel === channel && write.kind === 'set');
        return [this.#write(choice, this.#caller(channel), { key: sets[this.#number % sets.length]?.key ?? key })];
      }
      case 'bind':
        return [this.#write('set', { channel, user: random.pick(USERS) }, { key, isBound: true })];
      case 'lock': {
        const lock = { key: random.chance(0.3) ? key : `lock${this.#number}`, ifAbsent: true };
        return [0, 1, 2].map(() => this.#write('set', this.#caller(channel), lock));
      }
      case 'clear':
        return [this.#write('clear', this.#app(channel))];
      case 'edit':
      case 'delete': {
        const kinds = choice === 'edit' ? ['publish'] : ['publish', 'set'];
        const target = this.#earlier((write) => write.channel === channel && kinds.includes(write.kind));
        if (target === undefined) return [];
        const caller = choice === 'edit' ? this.#caller(channel, target.user) : this.#app(channel);
        return [this.#write(choice, caller, { of: target.number })];
      }
    }
  }

  /** Fills a channel with keys, and empties it again. The second list is for when the first is answered. */
  board(channel: string, keys: number, bytes: number, how: 'remove' | 'clear'): [Operation[], Operation[]] {
    const app = this.#app(channel);
    const write = (fields: Pick<WriteOperation, 'kind' | 'key' | 'bytes'>): WriteOperation => {
      const number = ++this.#number;
      return { ...app, ...fields, number, id: `${number}` };
    };
    const names = Array.from({ length: keys }, (_, i) => `key${i}`);
    return [
      names.map((key) => write({ kind: 'set', key, bytes })),
      how === 'clear' ? [this.#write('clear', app)] : names.map((key) => write({ kind: 'remove', key, bytes: 0 })),
    ];
  }

  #choose(): Choice {
    let rest = this.#random.next() * this.#weights.reduce((sum, [, weight]) => sum + weight, 0);
    for (const [choice, weight] of this.#weights) {
      rest -= weight;
      if (rest < 0) return choice;
    }
    return 'publish';
  }

  #move(user: string, channel: string): Operation {
    if (this.#reading.delete(`${user} ${channel}`)) return { kind: 'leave', user, channel };
    this.#reading.add(`${user} ${channel}`);
    return { kind: 'join', user, channel, after: this.#random.pick(['now', 'start', 'last-3']) };
  }

  #app(channel: string): Caller {
    return { channel, user: '', node: this.#random.below(60) };
  }

  #caller(channel: string, user = this.#random.pick(['', ...USERS])): Caller {
    return user === '' || this.#random.chance(this.#shares.http) ? { ...this.#app(channel), user } : { channel, user };
  }

  #write(kind: Write['kind'], caller: Caller, fields: Partial<WriteOperation> = {}): WriteOperation {
    const random = this.#random;
    const number = ++this.#number;
    const hasData = kind === 'publish' || kind === 'set' || kind === 'edit';
    const bytes = !hasData ? 0 : random.chance(this.#shares.large) ? this.#largeBytes : SMALL_BYTES;
    const isDeletion = kind === 'delete' || kind === 'clear';
    const hasId = !isDeletion && (caller.node !== undefined || random.chance(this.#shares.ownId));
    // the id of an earlier write makes a repeat, the same id of another user, or an id that a clearing has freed
    const old =
      hasId && kind !== 'edit' && random.chance(this.#shares.oldId)
        ? this.#earlier((write) => write.channel === caller.channel && write.id !== undefined && write.kind !== 'edit')
        : undefined;
    const user = old !== undefined && caller.node !== undefined && random.chance(0.6) ? old.user : caller.user;
    const write = { kind, number, ...caller, user, bytes, ...(hasId && { id: old?.id ?? `${number}` }), ...fields };
    this.#writes.push(write);
    return write;
  }

  /** The newest is the most likely. */
  #earlier(fits: (write: WriteOperation) => boolean): WriteOperation | undefined {
    const fitting = this.#writes.filter(fits);
    return fitting.at(-1 - Math.floor(this.#random.next() ** this.#random.pick([1, 6]) * fitting.length));
  }
}
