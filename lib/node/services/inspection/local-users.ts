/** What this node knows of users: their connections, and what has lately gone wrong for them. */
import { whyRefused } from '../../../core/clients/access/refusal-reason.js';
import type { Session } from '../../../core/clients/session/session.js';
import type { Core } from '../../../core/core.js';
import { Selection } from '../../../core/features/patterns/selection.js';
import { COST } from '../../../core/runtime/slices.js';
import type { ConnectionInfo, UserFigures, UserIncident } from '../../../wire/client/inspection.js';
import { isProblem, type LoggedEvent, type UserLog } from '../../access/logs/user-log.js';
import type { AddName, Listings } from './listings.js';
import { isMatch, type RankQuestion, type Scan } from './ranking.js';

export const PROBLEMS_MAX = 20;
/** A node describes at most this many connections of a user, with at most this many channels in total. */
const CONNECTIONS_MAX = 1_000;
const CHANNELS_MAX = 10_000;

/** A connection, and its relation to the channel in question. `refusal`: why the client may not read the channel. */
export interface InspectedConnection extends ConnectionInfo {
  readonly isSubscribed: boolean;
  /** A pattern of the connection that includes the channel. */
  readonly pattern?: string | undefined;
  readonly isCatchingUp: boolean;
  readonly refusal: string | null;
  /**
   * Absent for polls and patterns, which begin again with each request. `beganAt` is
   * in the cluster's time.
   */
  readonly subscription?: { readonly beganAt: number; readonly hasGotEntry: boolean };
}

export class LocalUsers {
  readonly #core: Core;
  readonly #log: UserLog;

  constructor(core: Core, log: UserLog) {
    this.#core = core;
    this.#log = log;
  }

  *rank(question: RankQuestion, listings: Listings<{ anonymous: number }>) {
    const top = yield* listings.top(question, (add) => this.#list(question, add));
    let problems: LoggedEvent[] = [];
    for (const events of this.#log.events()) {
      problems.push(...events.filter((event) => isProblem(event) && isMatch(question.match, event.user)));
      if (problems.length > 2 * PROBLEMS_MAX) problems = newest(problems, PROBLEMS_MAX);
      yield COST.item;
    }
    return { ...top, problems: this.#withNode(newest(problems, PROBLEMS_MAX)) };
  }

  *#list({ match, sort }: RankQuestion, add: AddName): Scan<{ anonymous: number }> {
    // anonymous clients are counted as the user ''
    const isWanted = (user: string): boolean => user === '' || isMatch(match, user);
    const polled = Iterator.from(this.#log.polls()).map(({ user }) => user);
    const users = yield* this.#figuresByUser(this.#core.sessions.all(), polled, isWanted);
    for (const figures of users.values()) {
      if (figures.user !== '') add(figures.user, sort === 'name' ? 0 : figures[sort as 'connections' | 'backlog']);
      yield COST.check;
    }
    return { anonymous: users.get('')?.connections ?? 0 };
  }

  /** A user who has left still gets a row, because the rows show whether a list has another page. */
  *figures(names: readonly string[]): Scan<UserFigures[]> {
    const users = yield* this.#figuresByUser(this.#core.sessions.ofUsers(new Set(names)), names, () => true);
    return names.map((user) => users.get(user) ?? { user, connections: 0, backlog: 0 });
  }

  /** Also reports each connection's relation to `channel`, which is '' if the question is only about the user. */
  *describe(user: string, channel: string): Scan<{ connections: InspectedConnection[]; events: UserIncident[] }> {
    const { id: node, clock, sessions, slices } = this.#core;
    const connections: InspectedConnection[] = [];
    let channelsLeft = CHANNELS_MAX;
    for (const session of sessions.ofUser(user).filter(isClient).slice(0, CONNECTIONS_MAX)) {
      const readers = session.readers();
      const reader = readers.find((each) => each.channel === channel);
      const { patterns = [], transport } = session.sink;
      const names = [...readers.map((each) => each.channel), ...patterns];
      const pattern = patternFor(channel, patterns);
      connections.push({
        node,
        transport: transport ?? 'poll',
        ageMs: Math.round(slices.now - Math.min(slices.now, ...readers.map(({ attachedAt }) => attachedAt))),
        channels: names.slice(0, Math.max(0, channelsLeft)),
        backlog: backlogOf(session),
        isSubscribed: reader !== undefined || pattern !== undefined,
        pattern,
        isCatchingUp: reader?.state === 'catching',
        refusal: this.#refusalOf(session, channel),
        ...(reader &&
          transport !== undefined && {
            subscription: { beganAt: clock.at(reader.attachedAt), hasGotEntry: reader.hasGotEntry },
          }),
      });
      channelsLeft -= names.length;
      yield COST.update + readers.length * COST.glance;
    }
    // a client between two polls has no session, but counts as connected
    const poll = this.#log.pollOf(user);
    if (poll !== undefined && !connections.some(({ transport }) => transport === 'poll')) {
      const { channels } = poll;
      const relation = { isSubscribed: channels.includes(channel), isCatchingUp: false, refusal: null };
      connections.push({ node, transport: 'poll', ageMs: Date.now() - poll.time, channels, backlog: 0, ...relation });
    }
    const polled = this.#log.polledPatternsOf(user);
    if (polled.length > 0) {
      const pattern = patternFor(channel, polled);
      const relation = { isSubscribed: pattern !== undefined, pattern, isCatchingUp: false, refusal: null };
      connections.push({ node, transport: 'poll', ageMs: 0, channels: polled, backlog: 0, ...relation });
    }
    return { connections, events: this.#withNode(this.#log.eventsOf(user)) };
  }

  #refusalOf(client: Session, channel: string): string | null {
    const { decisions } = client.grants;
    // the app's refusals are not recorded, so a channel that it has not allowed may never have been requested
    const isUndecided = decisions !== undefined && decisions.allowedAt('subscribe', channel) === undefined;
    if (channel === '' || isUndecided) return null;
    return this.#core.permissions.maySubscribe(client, channel) ? null : whyRefused(client, 'subscribe', channel);
  }

  /** `mayPoll` has the users who may be between two polls, and so have no session. */
  *#figuresByUser(
    sessions: readonly Session[],
    mayPoll: Iterable<string>,
    isWanted: (user: string) => boolean,
  ): Scan<Map<string, UserFigures>> {
    const users = new Map<string, UserFigures>();
    const polling = new Set<string>();
    const add = (user: string, bytes: number): void => {
      const { connections = 0, backlog = 0 } = users.get(user) ?? {};
      users.set(user, { user, connections: connections + 1, backlog: backlog + bytes });
    };
    for (const session of sessions) {
      if (isClient(session) && isWanted(session.user)) {
        add(session.user, backlogOf(session));
        if (session.sink.transport === undefined) polling.add(session.user);
      }
      yield COST.check;
    }
    for (const user of mayPoll) {
      if (isWanted(user) && !polling.has(user) && this.#log.pollOf(user) !== undefined) add(user, 0);
      yield COST.check;
    }
    return users;
  }

  #withNode(events: readonly LoggedEvent[]): UserIncident[] {
    return events.map((event) => ({ ...event, node: this.#core.id }));
  }
}

export function newest<Event extends LoggedEvent>(events: readonly Event[], count: number): Event[] {
  return events.toSorted((a, b) => b.time - a.time).slice(0, count);
}

/** Finds a pattern that matches the channel, preferring one that equals the channel's name. */
function patternFor(channel: string, patterns: readonly string[]): string | undefined {
  const matching = patterns.filter((match) => new Selection({ names: [match], isLiteral: false }).includes(channel));
  return matching.includes(channel) ? channel : matching[0];
}

function isClient({ isHidden, state }: Session): boolean {
  return !isHidden && state !== 'closed';
}

function backlogOf({ sink }: Session): number {
  return sink.waitingBytes ?? 0;
}
