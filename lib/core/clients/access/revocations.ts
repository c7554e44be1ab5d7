/**
 * The set of all revocations, the same on all nodes. Of two entries that revoke the same thing the newer one wins, so nodes can
 * exchange their sets in any order and end with the same set. An entry is removed once no token to which it applies is
 * still valid.
 */
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { Revocation, RevocationKind } from '../../../wire/peer/revocations.js';
import { hash32, mix32 } from '../../../wire/slot.js';
import type { Grants } from '../../delivery/grants.js';

export interface ClientAccess {
  readonly user: string;
  readonly grants: Grants;
  /** When the client first connected, perhaps to another node: milliseconds since 1970. */
  readonly firstConnectedAt: number;
}

export interface RevocationRequest {
  readonly kind: RevocationKind;
  /** The user, or the id of the token; '' for the tokens of all users. */
  readonly subject: string;
  readonly channel?: string;
  /** Applies to tokens that were issued, and connections that were opened, up to this time. The default is now. */
  readonly before?: number;
  /** Until when a kicked user must stay away. If absent, the time of an earlier kick still applies. */
  readonly until?: number;
}

/** How long a `disconnect` is kept, and a `refresh` at least. A node that was cut off for longer misses it. */
const DISCONNECT_KEPT_MS = 300_000;
/** Tokens and bans last at most a year. An entry from another node that would be kept for two years is wrong, and is ignored. */
const KEPT_MS_MAX = 2 * 366 * 86_400_000;
/** A digest omits entries that expire within one or two minutes, because nodes whose clocks are ahead may have removed them. */
const DIGEST_ROUNDING_MS = 60_000;

const DAY_MS = 86_400_000;
const YEAR_MS = 365 * DAY_MS;
const LONG_LIVED_MAX = 1_000;
/** The subject of an entry that limits all earlier tokens to a day: see `#keptMs`. No real token id has a control character. */
const OLD_TOKENS = '\0';
export const ALL_USERS = '';
/** A time before all others, so that no token or connection is older. */
const NOT_REVOKED = -1;

/** The clocks of nodes and apps may differ by this much. */
const CLOCK_SKEW_MS = 60_000;

/** Whether a revocation up to this time also refuses tokens that have yet to be issued. */
export function reachesIntoFuture(before: number, now: number): boolean {
  return before > now + CLOCK_SKEW_MS;
}

export class Revocations {
  readonly #entries = new Map<string, Revocation>();
  readonly #wallNow: () => number;
  readonly #tokenLifetimeMs: number;
  /** The results of `accessChangedAt` by user. It is built again after an entry was added. */
  #accessChanges: Map<string, number> | undefined;

  constructor(wallNow: () => number, tokenLifetimeMs: number) {
    this.#wallNow = wallNow;
    this.#tokenLifetimeMs = tokenLifetimeMs;
  }

  get size(): number {
    return this.#entries.size;
  }

  get all(): Revocation[] {
    return [...this.#entries.values()];
  }

  /** Equal on two nodes with the same entries. */
  get digest(): number {
    const horizon = Math.ceil(this.#wallNow() / DIGEST_ROUNDING_MS + 1) * DIGEST_ROUNDING_MS;
    let digest = 0;
    for (const [key, { version, expiresAt }] of this.#entries) {
      if (expiresAt > horizon) digest ^= mix32(hash32(key) ^ hash32(String(version)));
    }
    return digest >>> 0;
  }

  /** @throws HalodError `overloaded` if there are too many */
  add({ kind, subject, channel = '', before, until }: RevocationRequest): Revocation {
    const now = this.#wallNow();
    this.#removeExpired(now);
    const key = keyOf(kind, subject, channel);
    const known = this.#entries.get(key);
    if (known === undefined && this.#entries.size >= LIMITS.revocationsMax) {
      throw new HalodError('overloaded', `at most ${LIMITS.revocationsMax} revocations may be in force at a time`);
    }
    const earlier = known?.before ?? 0;
    // A future time locks out all users, so the next call may correct it. The tokens that it has revoked so far stay revoked.
    const endsLockout = kind === 'user' && subject === ALL_USERS && reachesIntoFuture(earlier, now);
    // Patterns yield a channel again if a refresh has followed its kick. So the two must keep their order even within
    // a millisecond, and the refresh must be kept as long as the kick.
    const kicks = kind === 'refresh' ? this.all.filter((each) => each.kind === 'kick' && each.subject === subject) : [];
    const earliest = kind === 'kick' ? this.refreshedAt(subject) : Math.max(0, ...kicks.map((kick) => kick.before + 1));
    const appliesUpTo = Math.max(endsLockout ? now : earlier, before ?? now, earliest);
    const bannedUntil = until ?? known?.until ?? 0;
    const keptMs = this.#keptMs(kind, subject, appliesUpTo);
    const entry: Revocation = {
      kind,
      subject,
      channel,
      version: Math.max(now, (known?.version ?? 0) + 1),
      before: appliesUpTo,
      until: bannedUntil,
      expiresAt: Math.max(appliesUpTo + keptMs, bannedUntil, ...kicks.map((kick) => kick.expiresAt)),
    };
    this.#accessChanges = undefined;
    this.#entries.set(key, entry);
    return entry;
  }

  /**
   * If tokens may last a year, keeping every entry that long would fill the set. So beyond `LONG_LIVED_MAX` entries, new ones are
   * kept for a day, and this method adds the entry `OLD_TOKENS`. Other nodes get that entry when they compare digests.
   */
  #keptMs(kind: RevocationKind, subject: string, before: number): number {
    if (!endsTokens(kind)) return DISCONNECT_KEPT_MS;
    if (!this.#hasTooManyLongLived || subject === OLD_TOKENS) return this.#tokenLifetimeMs;
    this.add({ kind: 'token', subject: OLD_TOKENS, before });
    return DAY_MS;
  }

  get #hasTooManyLongLived(): boolean {
    return this.#tokenLifetimeMs >= YEAR_MS && this.all.filter(({ kind }) => endsTokens(kind)).length >= LONG_LIVED_MAX;
  }

  /** Whether the token may outlast a revocation that was kept for only a day. */
  #isTooOld({ issuedAt, expiresAt }: Grants): boolean {
    if (issuedAt === undefined || issuedAt > this.#appliesUpTo('token', OLD_TOKENS)) return false;
    // a token without `iat` has no age, so its remaining time counts
    return (issuedAt === 0 ? expiresAt - this.#wallNow() : this.#wallNow() - issuedAt) > DAY_MS;
  }

  /** Adds entries from another node, and returns those that are new here. */
  merge(entries: readonly Revocation[]): Revocation[] {
    const now = this.#wallNow();
    const keepsOnlyADay = this.#hasTooManyLongLived || entries.some(({ subject }) => subject === OLD_TOKENS);
    const prolonged = entries.map((entry) => prolong(entry, keepsOnlyADay ? DAY_MS : this.#tokenLifetimeMs));
    const added: Revocation[] = [];
    for (const entry of prolonged) {
      const key = keyOf(entry.kind, entry.subject, entry.channel);
      const known = this.#entries.get(key);
      const isPlausible = entry.expiresAt > now && entry.expiresAt <= now + KEPT_MS_MAX;
      if (!isPlausible || (known !== undefined && !isNewer(entry, known))) continue;
      this.#entries.set(key, entry);
      this.#accessChanges = undefined;
      added.push(entry);
    }
    if (this.#entries.size > LIMITS.revocationsMax) this.#removeExpired(now);
    if (this.#entries.size > LIMITS.revocationsMax) this.#removeFirstToExpire();
    return added;
  }

  /** Why a client may not be connected; null if it may. */
  refusalOf({ user, grants, firstConnectedAt }: ClientAccess): HalodError | null {
    if (this.#entries.size === 0) return null;
    const { issuedAt, tokenId } = grants;
    const isRevoked =
      issuedAt !== undefined &&
      (issuedAt <= this.#appliesUpTo('user', user) ||
        issuedAt <= this.#appliesUpTo('user', ALL_USERS) ||
        (tokenId !== undefined && this.#appliesUpTo('token', tokenId) >= 0));
    if (isRevoked) return new HalodError('unauthorized', 'the token was revoked');
    if (this.#isTooOld(grants)) return new HalodError('unauthorized', 'after many revocations, tokens last only a day');
    const wasDisconnected = user !== '' && firstConnectedAt <= this.#appliesUpTo('disconnect', user);
    return wasDisconnected ? new HalodError('forbidden', 'disconnected by the application') : null;
  }

  /**
   * Whether a kick keeps the client out of the channel. It does while its ban lasts, and if it came after the client got access:
   * at `allowedAt` if an app decides, otherwise when the token was issued or, without a token, when the client first connected.
   */
  isKicked(
    { user, grants, firstConnectedAt }: ClientAccess,
    channel: string,
    allowedAt = grants.issuedAt ?? firstConnectedAt,
  ): boolean {
    if (this.#entries.size === 0 || user === '') return false;
    const entry = this.#entries.get(keyOf('kick', user, channel));
    return entry !== undefined && (allowedAt <= entry.before || this.#wallNow() < entry.until);
  }

  /** The future time until which even new tokens of the user, or of `ALL_USERS`, are refused; null if there is none. */
  lockedOutUntil(user: string): number | null {
    const before = this.#appliesUpTo('user', user);
    return reachesIntoFuture(before, this.#wallNow()) ? before : null;
  }

  /** When the app last asked for a `refresh` of the user; `NOT_REVOKED` if none is kept. */
  refreshedAt(user: string): number {
    return this.#appliesUpTo('refresh', user);
  }

  lastRefreshOf(user: string): Revocation | undefined {
    return this.#entries.size === 0 ? undefined : this.#entries.get(keyOf('refresh', user));
  }

  /** When the user was last kicked or refreshed; undefined if no such entry is kept. */
  accessChangedAt(user: string): number | undefined {
    this.#accessChanges ??= new Map(
      this.all
        .filter(({ kind }) => kind === 'kick' || kind === 'refresh')
        .sort((a, b) => a.version - b.version)
        .map(({ subject, version }) => [subject, Math.ceil(version)]),
    );
    return this.#accessChanges.get(user);
  }

  /** The time up to which tokens, connections and decisions are revoked. */
  #appliesUpTo(kind: RevocationKind, subject: string): number {
    return this.#entries.get(keyOf(kind, subject))?.before ?? NOT_REVOKED;
  }

  #removeExpired(now: number): void {
    for (const [key, entry] of this.#entries) if (entry.expiresAt <= now) this.#entries.delete(key);
  }

  /** After a partition the merged set may be too large. Then each node removes the same entries: those that expire first. */
  #removeFirstToExpire(): void {
    const order = [...this.#entries].sort(([a, x], [b, y]) => y.expiresAt - x.expiresAt || (a < b ? -1 : 1));
    for (const [key] of order.slice(LIMITS.revocationsMax)) this.#entries.delete(key);
  }
}

/** The other kinds only affect open connections. */
function endsTokens(kind: RevocationKind): boolean {
  return kind !== 'disconnect' && kind !== 'refresh';
}

/** Extends the entry to this node's token lifetime, because the node that created it may have a shorter one. */
function prolong(entry: Revocation, keptMs: number): Revocation {
  const expiresAt = entry.before + keptMs;
  return endsTokens(entry.kind) && expiresAt > entry.expiresAt ? { ...entry, expiresAt } : entry;
}

function isNewer(a: Revocation, b: Revocation): boolean {
  return (a.version - b.version || a.before - b.before || a.until - b.until || a.expiresAt - b.expiresAt) > 0;
}

/** A control character separates the parts, because users and channels never contain one. */
function keyOf(kind: RevocationKind, subject: string, channel = ''): string {
  return `${kind}\n${subject}\n${channel}`;
}
