/**
 * The channels that the app's `subscriptions` has chosen for one user, shared by that user's clients on this node. The node
 * notes where an added channel begins before it confirms a `refresh`, so a client that subscribes later misses nothing.
 */
import { HalodError } from '../../../base/errors.js';
import type { ClientAccess } from '../../../core/clients/access/revocations.js';
import type { ChosenGrants } from '../../../core/delivery/grants.js';
import type { After, ServerMessageOf } from '../../../wire/messages.js';
import { hash32 } from '../../../wire/slot.js';
import type { CoreAccess } from '../../process/core-queries.js';
import type { InTurn } from '../auth/recheck-schedule.js';
import { positionAtTime, positionNow } from './first-position.js';

/** A client that is away for less than this, as between two polls or two nodes, reads an added channel from the refresh. */
const ABSENCE_MS = 60_000;
/** Requests over HTTP share an answer of the app for this long. */
const CACHE_MS = 5_000;
/** The caller of an older `refresh` may have stopped waiting for this node, and may have published since. */
const PROMPT_MS = 1_000;

/** One stay of the user in a channel. A user who is removed or kicked, and then added again, has a new one. */
export interface Stay {
  readonly after: After;
  /** In milliseconds since 1970. */
  readonly addedAt: number;
}

export type Stays = ReadonlyMap<string, Stay>;

const EARLIER_STAY: Stay = { after: 'now', addedAt: 0 };

/** As `firstConnectedAt`, for a client that has had a list before. Any channel that is new to it was added in its time. */
export const LONG_AGO = 0;

/** Whether a client library has had a list before. Its age cannot tell, because a slow request makes a client seem younger. */
export function hasHadList(query: URLSearchParams): boolean {
  return Boolean(query.get('subscriptions'));
}

/** A connection or a poll. */
export interface ChoiceFollower {
  /** Resolves once the client gets no more messages of the channels that it has lost. It must not reject. */
  onChoice(): void | Promise<void>;
}

export interface ChoicePorts extends CoreAccess {
  readonly channelsMax: number;
  warn(text: string): void;
  /** @throws HalodError */
  askApp(choice: Choice): Promise<readonly string[]>;
  /** A choice is refreshed only while it is in use. */
  setInUse(choice: Choice, isInUse: boolean): void;
}

export function choiceOf({ grants }: Pick<ClientAccess, 'grants'>): Choice | undefined {
  return grants.chosen as Choice | undefined;
}

/** A client that is newer than the stay begins with new messages, as in any other subscription. */
export function startOfStay({ after, addedAt }: Stay, firstConnectedAt: number): After {
  return addedAt >= firstConnectedAt ? after : 'now';
}

export class Choice implements ChosenGrants {
  readonly client: ClientAccess & { readonly info: string };
  readonly #ports: ChoicePorts;
  readonly #followers = new Set<ChoiceFollower>();
  /** Null until the app has answered. */
  #stays: Stays | null = null;
  /** When the app was asked for `#stays`, and when the user had last been refreshed by then. */
  #askedAt = 0;
  #refreshedAt = 0;
  #tooMany: HalodError | undefined;
  /** Invariant: the answer to a question never replaces that to a later one. */
  #lastQuestion = 0;
  #lastAnswered = 0;
  #cached: { readonly answered: Promise<void>; readonly expiresAt: number } | undefined;
  #idleTimer: NodeJS.Timeout | undefined;

  constructor(client: Choice['client'], ports: ChoicePorts) {
    this.client = client;
    this.#ports = ports;
  }

  allowedAt(channel: string): number | undefined {
    return this.#stays?.has(channel) ? this.#askedAt : undefined;
  }

  /** Without the channels from which the user was kicked. */
  get stays(): Stays {
    return new Map([...(this.#stays ?? [])].filter(([channel]) => this.#hasStay(channel)));
  }

  /** The same on all nodes for the same channels. */
  get digest(): string {
    return hash32([this.#tooMany?.code, ...[...this.stays.keys()].sort()].join('\n')).toString(36);
  }

  messageFor(firstConnectedAt: number): ServerMessageOf<'subscriptions'> {
    return {
      type: 'subscriptions',
      channels: [...this.stays].map(([channel, stay]) => ({ channel, after: startOfStay(stay, firstConnectedAt) })),
      digest: this.digest,
      refreshedAt: this.#refreshedAt,
      limit: this.#ports.channelsMax,
      ...(this.#tooMany && { error: this.#tooMany.toBody() }),
    };
  }

  follow(follower: ChoiceFollower): void {
    this.#followers.add(follower);
  }

  unfollow(follower: ChoiceFollower): void {
    if (this.#followers.delete(follower)) this.#keep();
  }

  /** Asks the app for a client that connects or is rechecked. A failure changes nothing. @throws HalodError */
  ask(firstConnectedAt: number): Promise<void> {
    this.#keep();
    return this.#cache(this.#update(++this.#lastQuestion, firstConnectedAt));
  }

  /** @throws HalodError */
  askUnlessCached(firstConnectedAt: number): Promise<void> {
    const cached = this.#cached;
    return cached !== undefined && performance.now() < cached.expiresAt ? cached.answered : this.ask(firstConnectedAt);
  }

  /** Resolves once all clients follow the app's new answer. @throws HalodError, which changes nothing */
  async refresh(inTurn: InTurn): Promise<void> {
    const { firstConnectedAt } = this.client;
    await inTurn(() => this.#cache(this.#update(++this.#lastQuestion, firstConnectedAt, { notifies: false })));
    await this.#notify();
  }

  #notify(): Promise<unknown> {
    return Promise.all([...this.#followers].map((follower) => follower.onChoice()));
  }

  #cache(answered: Promise<void>): Promise<void> {
    this.#cached = { answered, expiresAt: performance.now() + CACHE_MS };
    answered.catch(() => {
      if (this.#cached?.answered === answered) this.#cached = undefined;
    });
    return answered;
  }

  async #update(question: number, askerConnectedAt: number, { notifies = true } = {}): Promise<void> {
    // the stays also serve the user's older clients
    const firstConnectedAt = this.#stays === null ? askerConnectedAt : LONG_AGO;
    const askedAt = Date.now();
    const refreshedAt = Math.max(0, this.#ports.core.revocations.refreshedAt(this.client.user));
    const all = await this.#ports.askApp(this);
    const channels = all.slice(0, this.#ports.channelsMax);
    const added = new Map<string, Stay>();
    const add = async (channel: string) =>
      added.set(channel, await this.#newStay(channel, refreshedAt, firstConnectedAt));
    // repeats if an earlier answer has removed a channel meanwhile
    while (question > this.#lastAnswered) {
      const missing = channels.filter((channel) => !this.#hasStay(channel) && !added.has(channel));
      if (missing.length > 0) {
        await Promise.all(missing.map(add));
        continue;
      }
      const hasChanged = added.size > 0 || channels.length !== this.#stays?.size;
      this.#stays = new Map(channels.map((name) => [name, (this.#hasStay(name) ? this.#stays! : added).get(name)!]));
      this.#lastAnswered = question;
      this.#askedAt = askedAt;
      this.#refreshedAt = refreshedAt;
      this.#tooMany = all.length > channels.length ? this.#reportTooMany(all.length) : undefined;
      if (hasChanged && notifies) void this.#notify();
    }
  }

  #hasStay(channel: string): boolean {
    if (!this.#stays?.has(channel)) return false;
    return !this.#ports.core.revocations.isKicked(this.client, channel, this.#askedAt);
  }

  /** If this node could not note the channel's position during the refresh, it finds the position by the refresh's time. */
  async #newStay(channel: string, refreshedAt: number, firstConnectedAt: number): Promise<Stay> {
    const now = Date.now();
    const isLate = this.#stays === null || now - refreshedAt > PROMPT_MS;
    if (isLate && refreshedAt > this.#refreshedAt && refreshedAt >= Math.max(firstConnectedAt, now - ABSENCE_MS))
      return { after: await positionAtTime(this.#ports, channel, refreshedAt, firstConnectedAt), addedAt: refreshedAt };
    return this.#stays === null ? EARLIER_STAY : { after: await positionNow(this.#ports, channel), addedAt: now };
  }

  #reportTooMany(count: number): HalodError {
    const text =
      `subscriptions returned ${count} channels for ${JSON.stringify(this.client.user)}, but a client reads only the first ` +
      `${this.#ports.channelsMax}; raise --client-channels (in createNode: clientChannels)`;
    this.#ports.warn(text);
    return new HalodError('too-many', text);
  }

  #keep(): void {
    this.#ports.setInUse(this, true);
    clearTimeout(this.#idleTimer);
    this.#idleTimer = setTimeout(() => {
      this.#idleTimer = undefined;
      if (this.#followers.size > 0) return;
      this.#stays = null;
      this.#cached = undefined;
      this.#ports.setInUse(this, false);
    }, ABSENCE_MS).unref();
  }
}
