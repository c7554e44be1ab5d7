/**
 * Ends the connections and subscriptions that new revocations forbid. A revocation for one user applies at once. The other kinds
 * need a pass, in slices, over all sessions. Each pass also checks the sockets, which are connections without a session.
 */
import { CLOSE } from '../../../base/errors.js';
import type { Revocation } from '../../../wire/peer/revocations.js';
import type { BaseParts } from '../../host/base-parts.js';
import type { LoginGrant, OpenSocket, Refreshable } from '../../host/ports.js';
import { COST, COST_PER_SHARE } from '../../runtime/slices.js';
import type { Session } from '../session/session.js';
import type { Permissions } from './permissions.js';
import { ALL_USERS } from './revocations.js';

export interface EnforcementParts extends BaseParts {
  readonly permissions: Permissions;
  readonly sessions: { all(): readonly Session[]; ofUser(user: string): readonly Session[] };
}

interface Pass {
  /** The pass checks the sockets in any case. */
  checksSessions: boolean;
  readonly onDone: (() => void)[];
}

export class Enforcement {
  readonly #parts: EnforcementParts;
  /** Invariant: new revocations only go into `#next`, because the running pass has already visited some sessions. */
  #running: Pass | null = null;
  #next: Pass | null = null;
  readonly #run: (budget: number) => void;

  constructor(parts: EnforcementParts) {
    this.#parts = parts;
    this.#run = parts.slices.job(() => this.#checkAll());
  }

  enforce(revocations: readonly Revocation[]): void {
    const next: Pass = this.#next ?? { checksSessions: false, onDone: [] };
    for (const { kind, subject } of revocations) {
      // a refresh ends nothing until the app has answered
      if (kind === 'refresh') continue;
      const isForOneUser = kind !== 'token' && subject !== ALL_USERS;
      if (isForOneUser) for (const session of this.#parts.sessions.ofUser(subject)) this.#check(session);
      else next.checksSessions = true;
    }
    this.#next = next;
    this.#run(COST_PER_SHARE);
  }

  /** The logins of the user's sessions and sockets. */
  loginsOf(user: string): LoginGrant[] {
    return [...this.#parts.sessions.ofUser(user).map(({ grants }) => grants), ...this.#socketsOf(user)].flatMap(
      ({ login }) => login ?? [],
    );
  }

  /** Announces a refresh to the user's sessions. Returns the sessions' sinks and the sockets, about which to ask the app. */
  beginRefresh(user: string): Refreshable[] {
    const sessions = this.#parts.sessions.ofUser(user);
    // a client with chosen channels is told after it has got the new ones, which have their own starts
    for (const session of sessions) if (session.grants.chosen === undefined) session.announceRefresh();
    const sinks: Partial<Refreshable>[] = sessions.map(({ sink }) => sink);
    return [...sinks.filter((sink): sink is Refreshable => sink.refresh !== undefined), ...this.#socketsOf(user)];
  }

  #socketsOf(user: string): OpenSocket[] {
    return [...(this.#parts.ports.openSockets?.() ?? [])].filter((socket) => socket.user === user);
  }

  /** Calls back once all revocations so far are enforced, which is usually at once. */
  whenDone(onDone: () => void): void {
    const last = this.#next ?? this.#running;
    if (last === null) onDone();
    else last.onDone.push(onDone);
  }

  *#checkAll(): Generator<number, void> {
    while (this.#next !== null) {
      const pass = this.#next;
      [this.#running, this.#next] = [pass, null];
      for (const session of pass.checksSessions ? this.#parts.sessions.all() : []) yield this.#check(session);
      const sockets = this.#parts.ports.openSockets?.() ?? new Set();
      // a socket that `enforce` closes leaves the set, and has cost a write
      for (const socket of sockets) {
        socket.enforce();
        yield sockets.has(socket) ? COST.item : COST.send;
      }
      this.#running = null;
      for (const onDone of pass.onDone) onDone();
    }
  }

  /** Returns the cost. */
  #check(session: Session): number {
    if (session.state === 'closed') return COST.item;
    if (closeIfRevoked(session, this.#parts.permissions, this.#parts.slices.now)) return COST.send;
    session.endForbidden();
    return COST.item;
  }
}

/** Closes the session if its token or login is no longer valid, or the app disconnected its user. Returns whether it did. */
export function closeIfRevoked(session: Session, permissions: Permissions, now: number): boolean {
  const refusal = permissions.refusalOf(session);
  if (refusal === null) return false;
  const codeIfFinal = refusal.code === 'unauthorized' ? CLOSE.unauthorized : CLOSE.forbidden;
  session.close(refusal.retry ? CLOSE.draining : codeIfFinal, refusal.message, now);
  return true;
}
