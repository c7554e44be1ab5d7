/**
 * The channels that this client reads. Subscribes to them on each connection from their current positions, unsubscribes, and
 * retries if a node refused a subscription temporarily.
 */

import { type ErrorBody, HalodError } from '../../base/errors.js';
import { PUBLIC_LIMITS } from '../../base/public-limits.js';
import type { After, ServerMessageOf, WireMessage } from '../../wire/messages.js';
import { isStartWord } from '../../wire/position/after.js';
import type { BaseCore } from './base-core.js';
import { ChannelMembers } from './channel-members.js';
import type { Connection } from './connection.js';
import type { ConnectionManager } from './connection-manager.js';
import { CLIENT_LIMITS, NEVER } from './limits.js';
import type { ClientCoreOptions, ClientPorts, ExportedChannel, ExportedState } from './ports.js';
import { ChannelReader, forApplication } from './reader.js';

export class ChannelReaders {
  nextWakeAt = NEVER;
  /** The channels that the server has chosen. Like the user's own, they are read without a subscription of the application. */
  readonly chosen = new Set<string>();
  /** Sorted, and undefined until it is known. Unlike `chosen`, it includes channels for which the client has no room. */
  #chosenList: readonly string[] | undefined;
  /** The user for whom a node last sent its choice. */
  #chosenFor: string | undefined;
  #refreshedAt = 0;
  #tab: string | undefined;
  readonly #ports: ClientPorts;
  readonly #core: BaseCore;
  readonly #manager: ConnectionManager;
  /** By channel: the progress that an earlier process has exported. */
  readonly #restored: ReadonlyMap<string, ExportedChannel>;
  /** The channels in `#restored` that this client has not read yet. */
  readonly #notResumed: Map<string, ExportedChannel>;
  /** Where to start reading the user's own channel; undefined for the default. */
  #ownAfter: After | undefined;
  #channelsMax: number;
  readonly #readers = new Map<string, ChannelReader>();

  constructor(
    options: ClientCoreOptions,
    ports: ClientPorts,
    core: BaseCore,
    manager: ConnectionManager,
    restored: ExportedState | undefined,
  ) {
    this.#ports = ports;
    this.#core = core;
    this.#manager = manager;
    this.#channelsMax = options.clientChannels ?? PUBLIC_LIMITS.channelsPerSession;
    this.#restored = new Map(Object.entries(restored?.channels ?? {}));
    this.#notResumed = new Map(this.#restored);
    // `now` is the default, so a position in the restored state takes precedence
    this.#ownAfter = options.after === 'now' ? undefined : options.after;
    if (options.user) this.#openOwnReader(options.user);
  }

  // calls of the application

  /** The default of `after` is the position in the restored state, or `now`. `members` is null without presence. */
  subscribe(channel: string, after: After | undefined, members: ChannelMembers | null): void {
    const existing = this.#readers.get(channel);
    if (existing?.isWanted && !existing.isOwn)
      throw new HalodError('bad-request', `the client is already subscribed to ${channel}`);
    // the client already reads the channel, but a chosen one must report `subscribed` like any other
    if (existing && after === undefined) {
      existing.isWanted = true;
      existing.members = members;
      if (members || !existing.isOwn) this.#subscribeOnAll(existing);
      return;
    }
    // as on the nodes, the user's own channel does not count
    if (!existing && this.#readers.size - (this.own ? 1 : 0) >= this.#channelsMax) {
      throw new HalodError('too-many', `a client reads at most ${this.#channelsMax} channels (clientChannels)`);
    }
    const reader = this.#newReader(channel, after);
    // a subscription to the user's own channel with a start of its own replaces that channel's reader
    reader.isOwn = existing !== undefined;
    reader.isWanted = true;
    reader.members = members;
    this.#readers.set(channel, reader);
    this.#subscribeOnAll(reader);
  }

  /** The user's own channel is still read afterwards, because every connection includes it. */
  unsubscribe(channel: string): void {
    const reader = this.#readers.get(channel);
    if (reader === undefined) return;
    reader.isWanted = false;
    if (reader.isOwn) return this.stopPresence(channel);
    if (this.chosen.has(channel)) {
      // subscribing again removes the client's presence state
      reader.members = null;
      return this.#subscribeOnAll(reader);
    }
    this.#readers.delete(channel);
    this.#unsubscribeOnAll(channel);
  }

  /** Sets this client's presence state in the channel. From then on the client also gets the members. */
  setState(channel: string, state: unknown, now: number): void {
    const reader = this.#readers.get(channel);
    if (reader === undefined) return;
    if (reader.members) {
      reader.members.setState(state, now);
      for (const c of this.#core.connections.values()) {
        if (c.channels.get(channel)?.reader === reader) c.send({ type: 'state', channel, state });
      }
      return;
    }
    reader.members = this.newMembers(state, now);
    this.#subscribeOnAll(reader);
  }

  /** The client goes on reading the channel, but other clients no longer see it there. */
  stopPresence(channel: string): void {
    const reader = this.#readers.get(channel);
    if (!reader?.members) return;
    reader.members = null;
    this.#subscribeOnAll(reader);
  }

  newMembers(state: unknown, now: number): ChannelMembers {
    this.#tab ??= this.#ports.random.name(6);
    return new ChannelMembers(state, now, this.#tab);
  }

  membersOf(channel: string): ChannelMembers | null {
    return this.#readers.get(channel)?.members ?? null;
  }

  get hasHadList(): boolean {
    return this.#chosenFor !== undefined;
  }

  get chosenList(): readonly string[] | undefined {
    return this.#chosenList;
  }

  get(channel: string): ChannelReader | undefined {
    return this.#readers.get(channel);
  }

  /** The state with which a client in another process can continue from here, without repeated messages. */
  export(): ExportedState {
    const current = [...this.#readers].map(([channel, reader]) => [channel, reader.export()] as const);
    return { version: 1, channels: Object.fromEntries([...this.#notResumed, ...current]) };
  }

  // connections and tokens

  /** The reader of the user's own channel; undefined while the user is not known. */
  get own(): ChannelReader | undefined {
    return [...this.#readers.values()].find((reader) => reader.isOwn);
  }

  resumeOn(c: Connection, user: string): void {
    const previous = this.own;
    // after a login or logout, the previous user's channel becomes an ordinary channel
    if (previous && previous.channel !== `@${user}`) {
      previous.isOwn = false;
      this.#leaveChosen([]);
      if (!previous.isWanted) this.#readers.delete(previous.channel);
    }
    if (user !== '') {
      const own = this.#openOwnReader(user);
      // the node subscribes to this channel automatically, but `connect` only had the right position if the client knew its user
      c.expectAnswer(own.channel, own, c.resumedNothing);
      const isResumed = c.resumedReader ? c.resumedReader === own : own.resumeAfter === 'now';
      if (!isResumed || own.members) this.#subscribeOn(c, own, own.resumeAfter);
    }
    for (const reader of this.#readers.values()) {
      if (!c.channels.has(reader.channel)) this.#subscribeOn(c, reader, reader.resumeAfter);
    }
    if (user === '') this.#setChosenList([]);
  }

  onToken(): void {
    for (const reader of this.#readers.values()) {
      if (!reader.awaitsToken) continue;
      reader.awaitsToken = false;
      reader.hasNewToken = true;
      this.#retrySubscribe(reader);
    }
  }

  onTokenFailed(now: number): void {
    for (const reader of [...this.#readers.values()]) {
      if (!reader.awaitsToken) continue;
      const error = new HalodError('forbidden', `this client may not read ${reader.channel}`).toBody();
      this.#endRefusedSubscription(reader.channel, error, now);
    }
  }

  tick(now: number): void {
    if (now < this.nextWakeAt) return;
    this.nextWakeAt = NEVER;
    for (const reader of this.#readers.values()) {
      if (reader.retryAt > now) this.nextWakeAt = Math.min(this.nextWakeAt, reader.retryAt);
      else this.#retrySubscribe(reader);
    }
  }

  /** `error`: why a node has closed the client; undefined if the application has closed it. */
  close(error: ErrorBody | undefined): void {
    for (const channel of this.#readers.keys()) this.#ports.onSubscriptionEnd(channel, error);
  }

  // messages from the node

  onMessage(c: Connection, m: WireMessage, now: number): void {
    const reader = c.readerOf(m.channel);
    if (!reader) return;
    // while two connections overlap, both deliver messages with `keep: false`, and `check` would not notice the duplicates
    if (m.keep === false && c !== this.#manager.main) return;
    let result = reader.check(m);
    // an earlier message is missing: read again from before it, and after several attempts report a gap
    if (result === 'hole') {
      if (!reader.isHolePermanent) return this.#subscribeOn(c, reader, reader.rewindTo);
      reader.skipHole();
      this.#ports.onGap({ channel: m.channel, reason: 'lost', position: reader.position }, reader.rewindTo);
      result = reader.check(m);
    }
    if (result !== 'new') return;
    c.channels.get(m.channel)!.lagsBehind = false;
    const message = forApplication(m, reader.accept(m));
    if (message) this.#ports.onMessage(m.channel, message);
    if (m.end !== undefined) this.#onChannelEnd(reader, m.end === 'error' ? m.data : undefined, now);
  }

  onChosen(c: Connection, { channels, refreshedAt, limit, error }: ServerMessageOf<'subscriptions'>): void {
    // during a move, one node may lag behind the other
    if (this.#manager.next && refreshedAt < this.#refreshedAt) return;
    this.#refreshedAt = refreshedAt;
    this.#chosenFor = c.user;
    this.#channelsMax = limit;
    this.#leaveChosen(channels);
    for (const { channel, after } of channels) {
      if (this.chosen.has(channel)) continue;
      const reader = this.#readers.get(channel);
      this.chosen.add(channel);
      try {
        if (!reader) {
          this.subscribe(channel, this.#notResumed.has(channel) ? undefined : after, null);
          this.#readers.get(channel)!.isWanted = false;
        }
        const formerStart = reader && this.#moveToChosenStart(reader, after);
        this.#ports.onChosen?.(channel, after, formerStart);
      } catch (tooMany) {
        this.chosen.delete(channel);
        error ??= tooMany as HalodError;
      }
    }
    this.#setChosenList(channels.map(({ channel }) => channel).sort());
    if (error) this.#ports.onProblem(error);
  }

  #setChosenList(channels: readonly string[]): void {
    // no name contains a line break
    if (channels.join('\n') === this.#chosenList?.join('\n')) return;
    this.#chosenList = channels;
    this.#ports.onChosenList?.(channels);
  }

  /** The reader now serves the client's listeners, so a subscription must not decide its start. Returns the start that one gave. */
  #moveToChosenStart(reader: ChannelReader, after: After): After | undefined {
    const restored = this.#notResumed.get(reader.channel);
    const start = restored?.position ?? after;
    const formerStart = reader.resumeAfter;
    if (reader.started || start === formerStart) return;
    reader.startAt(start, restored);
    this.#subscribeOnAll(reader);
    return reader.hasDefaultStart ? undefined : formerStart;
  }

  #leaveChosen(kept: readonly { readonly channel: string }[]): void {
    for (const channel of this.chosen) {
      if (kept.some((each) => each.channel === channel)) continue;
      this.chosen.delete(channel);
      const reader = this.#readers.get(channel);
      if (reader?.isWanted) reader.isRemoved = true;
      else this.unsubscribe(channel);
    }
  }

  onMembers(m: ServerMessageOf<'members' | 'members-changed'>): void {
    const change = this.membersOf(m.channel)?.onMessage(m);
    if (change) this.#ports.onMembers(m.channel, change);
  }

  onSubscribed(c: Connection, m: ServerMessageOf<'subscribed'>, now: number): void {
    const reader = c.onAnswer(m.channel);
    if (reader) {
      // during a move, the other connection has answered first with an earlier position, and what lies between would be lost
      const wasOvertaken = c.channels.get(m.channel)!.hadNoPosition && reader.knownPosition !== undefined;
      if (wasOvertaken && !reader.covers(m.position)) return this.#subscribeOn(c, reader, reader.resumeAfter);
      reader.onSubscribed(m.position);
      this.#notResumed.delete(m.channel);
      c.channels.get(m.channel)!.lagsBehind = c === this.#manager.next && reader.position !== m.position;
      // over HTTP, this may answer a request from before the removal
      if (!c.isOverHttp) reader.isRemoved = false;
      // a node sends its choice before it confirms the user's own channel, unless the app chooses no channels
      if (reader.isOwn && this.#chosenFor !== c.user) this.#setChosenList([]);
      this.#ports.onSubscribed(m.channel, reader.position, m.recovered);
    }
    // the end may also be reported later, in a second `subscribed`
    const active = c.readerOf(m.channel);
    if (m.ended && active) this.#onChannelEnd(active, undefined, now);
    if (c === this.#manager.next) this.#manager.tryFinishMove(now);
  }

  onUnsubscribed(c: Connection, channel: string, now: number): void {
    c.onAnswer(channel);
    this.#manager.tryFinishMove(now);
  }

  onPosition(c: Connection, m: ServerMessageOf<'position'>): void {
    const reader = c.readerOf(m.channel);
    if (!reader) return;
    reader.onPosition(m.position);
    c.channels.get(m.channel)!.lagsBehind = false;
  }

  onGap(c: Connection, m: ServerMessageOf<'gap'>): void {
    const reader = c.readerOf(m.channel);
    if (!reader) return;
    const before = reader.resumeAfter;
    const { lagsBehind } = c.channels.get(m.channel)!;
    // during a move both connections deliver the channel, and afterwards the new one may still lag behind the reader
    const overlaps = this.#manager.next !== null || lagsBehind;
    // an up-to-date main connection reports even a gap that the reader's position covers, because keys may have changed
    const mayLag = c !== this.#manager.main || lagsBehind;
    const isTrimmed = m.reason === 'size' || m.reason === 'age';
    // if a lost log has returned, the state that was loaded meanwhile lacks its changes
    const isDeliveredByOther = mayLag && isTrimmed && reader.covers(m.position, { exceptLost: true });
    const isDuplicateGap = overlaps && reader.lastGap === m.reason + m.position;
    if (isDuplicateGap) return;
    reader.lastGap = m.reason + m.position;
    reader.onGap(m.position, m.reason);
    if (overlaps && isDeliveredByOther) return;
    this.#ports.onGap({ channel: m.channel, reason: m.reason, position: reader.position }, before);
  }

  onRefused(c: Connection, channel: string, error: ErrorBody, now: number, isRemoved?: boolean): void {
    const subscription = c.channels.get(channel);
    if (!subscription) return;
    const { reader } = subscription;
    // the client has unsubscribed meanwhile
    if (!reader) return void c.onAnswer(channel);
    // during a move, one node may not know yet that the server has chosen the channel
    const isTemporary = error.retry || (this.#manager.next && this.chosen.has(channel));
    const willRetry = isTemporary || (!isRemoved && this.#tryNewToken(reader, error));
    if (!willRetry) return this.#endRefusedSubscription(channel, error, now, isRemoved);
    // the subscription counts as unanswered until it is active, so that a move waits for it
    if (subscription.unanswered === 0) c.expectAnswer(channel, reader);
    // `onToken` retries a subscription that waits for a token
    if (!isTemporary) return;
    reader.retryAt = now + CLIENT_LIMITS.resubscribeMs * (0.5 + this.#ports.random.next());
    this.nextWakeAt = Math.min(this.nextWakeAt, reader.retryAt);
  }

  /**
   * Asks once for a new token, because the current one may have been issued before the user got access to this channel. If the
   * subscription was active before, access was revoked instead. Returns false if it did not ask.
   */
  #tryNewToken(reader: ChannelReader, error: ErrorBody): boolean {
    if (error.code !== 'forbidden' || reader.started || reader.hasNewToken) return false;
    // during a move, both connections may refuse the channel
    reader.awaitsToken ||= this.#core.token.request();
    return reader.awaitsToken;
  }

  /** Uses the restored state unless the application has given a position. */
  #newReader(channel: string, after: After | undefined): ChannelReader {
    const restored = after === undefined ? this.#restored.get(channel) : undefined;
    const reader = new ChannelReader(channel, restored?.position ?? after ?? 'now', restored);
    reader.hasDefaultStart = after === undefined;
    return reader;
  }

  #openOwnReader(user: string): ChannelReader {
    const channel = `@${user}`;
    // the application may have subscribed to the channel before the client knew its user
    const reader = this.#readers.get(channel) ?? this.#newReader(channel, undefined);
    this.#readers.set(channel, reader);
    const after = this.#ownAfter;
    if (after !== undefined && !reader.isOwn && !reader.started && reader.hasDefaultStart) reader.startAt(after);
    // a position is only valid for the first user's channel, unlike a word such as `start`
    if (after !== undefined && !isStartWord(after)) this.#ownAfter = undefined;
    reader.isOwn = true;
    return reader;
  }

  #subscribeOnAll(reader: ChannelReader): void {
    for (const c of this.#core.connections.values())
      if (c.phase === 'ready') this.#subscribeOn(c, reader, reader.resumeAfter);
  }

  #subscribeOn(c: Connection, reader: ChannelReader, after: After): void {
    c.expectAnswer(reader.channel, reader);
    this.#sendSubscribe(c, reader, after);
  }

  #sendSubscribe(c: Connection, { channel, members, isRemoved }: ChannelReader, after: After): void {
    // the current time is not known here, but that of the node's last message is close enough
    const presence = members ? { presence: members.requestAt(c.heardAt) } : {};
    // the node may already have a newer choice, for example after a reconnect
    const wasChosen = isRemoved || this.chosen.has(channel);
    c.send({ type: 'subscribe', channel, after, ...presence, ...(wasChosen && { wasChosen }) });
  }

  /** Does not raise the count of expected answers, because the refusal did not lower it. */
  #retrySubscribe(reader: ChannelReader): void {
    reader.retryAt = NEVER;
    for (const c of this.#core.connections.values()) {
      const subscription = c.channels.get(reader.channel);
      if (c.phase !== 'ready' || !subscription || subscription.unanswered === 0) continue;
      this.#sendSubscribe(c, reader, reader.resumeAfter);
    }
  }

  #unsubscribeOnAll(channel: string): void {
    for (const c of this.#core.connections.values()) {
      if (c.phase !== 'ready') continue;
      c.expectAnswer(channel, null);
      c.send({ type: 'unsubscribe', channel });
    }
  }

  /** The channel has ended, with an error if `reason` is set. The node leaves it to the client to unsubscribe. */
  #onChannelEnd(reader: ChannelReader, reason: unknown, now: number): void {
    const error =
      reason === undefined
        ? undefined
        : new HalodError('aborted', String((reason as Error | null)?.message ?? reason)).toBody();
    this.#unsubscribeOnAll(reader.channel);
    this.#deleteReader(reader.channel, error, now);
  }

  /** Sends no `unsubscribe`, because the nodes have already ended the subscription. */
  #endRefusedSubscription(channel: string, error: ErrorBody, now: number, isRemoved?: boolean): void {
    for (const c of this.#core.connections.values()) c.channels.delete(channel);
    const wasChosen = this.chosen.delete(channel);
    this.#deleteReader(channel, error, now, isRemoved);
    // no new list follows a kick
    if (wasChosen && error.code === 'forbidden')
      this.#setChosenList(this.#chosenList!.filter((other) => other !== channel));
  }

  #deleteReader(channel: string, error: ErrorBody | undefined, now: number, isRemoved?: boolean): void {
    if (!this.#readers.delete(channel)) return;
    this.#ports.onSubscriptionEnd(channel, error, isRemoved);
    this.#manager.tryFinishMove(now);
  }
}
