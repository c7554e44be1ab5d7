/** Lists and counts the readers of a channel, in steps that `Slices` can run. */
import { LIMITS } from '../../../base/limits.js';
import type { PresentUser } from '../../../wire/peer/presence.js';
import { COST } from '../../runtime/slices.js';
import type { EndedReader } from './ended-readers.js';
import type { ReaderStates } from './reader-states.js';
import { mergeUsers, toPresentMember } from './tabs.js';
import type { ClientReader, NodeReaders, PresenceResult, Viewer } from './types.js';

const NO_LIMITS = { listed: Number.POSITIVE_INFINITY, named: Number.POSITIVE_INFINITY };

/** False for other nodes, the app itself, and polls that do not wait. */
export function isVisibleClient(reader: object): reader is ClientReader {
  return 'session' in reader && !(reader as ClientReader).session.isHidden;
}

export interface ReadersNow {
  readonly connected: readonly object[];
  readonly betweenPolls: readonly EndedReader[];
}

/** The first `listed` users come with their info and state. Further users, up to `named` in all, come by name. The rest are counted. */
export function* describeReaders(
  { connected, betweenPolls }: ReadersNow,
  states: ReaderStates,
  viewer: Viewer,
  { listed, named } = NO_LIMITS,
): Generator<number, NodeReaders> {
  const byUser = new Map<string, ClientReader[]>();
  let anonymous = 0;
  for (const reader of connected) {
    yield COST.check;
    if (!isVisibleClient(reader) || (viewer === 'clients' && !reader.usesPresence)) continue;
    const { user } = reader.session;
    const sameUser = byUser.get(user);
    if (user === '') anonymous++;
    else if (sameUser === undefined) byUser.set(user, [reader]);
    else sameUser.push(reader);
  }
  const users: PresentUser[] = [];
  const others: string[] = [];
  const seen = betweenPolls.filter(({ member }) => viewer === 'app' || !member.onlyReads);
  const polling = new Map(seen.map(({ member }) => [member.user, member]));
  for (const user of polling.keys()) if (!byUser.has(user)) byUser.set(user, []);
  for (const [user, ofUser] of byUser) {
    yield COST.check;
    if (users.length < listed) users.push(ofUser.length > 0 ? states.describe(user, ofUser) : polling.get(user)!);
    else if (users.length + others.length < named) others.push(user);
  }
  return { users, others, unnamed: byUser.size - users.length - others.length, anonymous };
}

/** A user on several nodes counts once. */
export function* combineReaders(nodes: readonly NodeReaders[]): Generator<number, PresenceResult> {
  /** null if only the name is known. */
  const byName = new Map<string, PresentUser | null>();
  let unnamed = 0;
  let anonymous = 0;
  for (const node of nodes) {
    for (const member of node.users) {
      const known = byName.get(member.user);
      byName.set(member.user, known ? mergeUsers(known, member) : member);
      yield COST.check;
    }
    for (const user of node.others) {
      if (!byName.has(user)) byName.set(user, null);
      yield COST.check;
    }
    unnamed += node.unnamed;
    anonymous += node.anonymous;
  }
  const members = (yield* firstInOrder(byName.keys(), LIMITS.presenceListedMax)).map((user) => {
    const member = byName.get(user);
    return member ? toPresentMember(member) : { user, states: [] };
  });
  return { members, count: byName.size + unnamed, anonymous };
}

/** The first `count` names in alphabetical order. It never sorts more than twice as many at once. */
function* firstInOrder(names: Iterable<string>, count: number): Generator<number, string[]> {
  const kept: string[] = [];
  let cutoff: string | undefined;
  for (const name of names) {
    if (cutoff === undefined || name < cutoff) kept.push(name);
    const isFull = kept.length === 2 * count;
    if (isFull) {
      kept.sort();
      kept.length = count;
      cutoff = kept.at(-1);
    }
    yield isFull ? count * COST.check : COST.check;
  }
  return kept.sort().slice(0, count);
}
