/**
 * The retention that each other member asks for. A member's policy counts until the member announces another one, a later node takes
 * its URL, or it has been gone for a while. So it also counts while the member restarts, and nodes pass it on to those that join.
 */

import { hasSuccessor } from '../../../core/cluster/membership/successor.js';
import { isLive, type Member } from '../../../core/cluster/membership/types.js';
import type { NodeId } from '../../../wire/ids.js';
import type { MemberPolicies, MemberPolicy, RetentionPolicy } from '../../../wire/peer/announcement.js';

/** How long a policy counts after its member has left, or has been forgotten after a failure. */
export const ABSENT_MS_MAX = 15 * 60_000;

export interface KnownPolicy extends Pick<MemberPolicy, 'id' | 'generation' | 'url'> {
  readonly policy: RetentionPolicy;
}

export class KnownPolicies {
  readonly #self: KnownPolicy;
  readonly #others = new Map<NodeId, KnownPolicy & { expiresAt: number }>();
  /** Equal policies are one object, so that they can be compared cheaply. */
  readonly #byText = new Map<string, RetentionPolicy>();

  constructor(self: KnownPolicy) {
    this.#self = self;
    this.intern(self.policy);
  }

  get others(): readonly KnownPolicy[] {
    return [...this.#others.values()];
  }

  of(id: NodeId): RetentionPolicy | undefined {
    return this.#others.get(id)?.policy;
  }

  intern(policy: RetentionPolicy): RetentionPolicy {
    const text = JSON.stringify(policy);
    if (!this.#byText.has(text)) this.#byText.set(text, policy);
    return this.#byText.get(text)!;
  }

  /**
   * `sender` (null for policies from disk) is always right about itself; for other members, the later generation wins.
   * A member's generation rises each time it starts.
   */
  learn({ policies, members }: MemberPolicies, sender: NodeId | null, now: number): void {
    const interned = policies.map((policy) => this.intern(policy));
    for (const { id, generation, url, validMs, policy: policyIndex } of members) {
      const known = this.#others.get(id);
      const isNews = id === sender || known === undefined || generation > known.generation;
      if (!isNews || id === this.#self.id) continue;
      const expiresAt = now + Math.min(validMs, ABSENT_MS_MAX);
      this.#others.set(id, { id, generation, url, policy: interned[policyIndex]!, expiresAt });
    }
  }

  /** `isWaiting`: this node has not found its cluster, so it cannot tell which members are gone. */
  expire(members: readonly Member[], isWaiting: boolean, now: number): void {
    const byId = new Map(members.map((member) => [member.id, member]));
    for (const known of this.#others.values()) {
      const member = byId.get(known.id);
      if (isWaiting || (member !== undefined && member.state !== 'left')) known.expiresAt = now + ABSENT_MS_MAX;
      if (member !== undefined && isLive(member)) continue;
      if (now >= known.expiresAt || hasSuccessor(known, members)) this.#others.delete(known.id);
    }
  }

  /** Whether the policy of each other member is known, unless the member has left or was replaced. */
  hasPoliciesOf(members: readonly Member[]): boolean {
    return members.every(
      ({ id, state, record }) =>
        id === this.#self.id || this.#others.has(id) || state === 'left' || hasSuccessor(record, members),
    );
  }

  /** This node's policy and all others. Omit `now` to save them to disk: each then counts for `ABSENT_MS_MAX`. */
  export(now?: number): MemberPolicies {
    const all = [{ ...this.#self, expiresAt: Number.POSITIVE_INFINITY }, ...this.#others.values()];
    const policies = [...new Set(all.map(({ policy }) => policy))];
    const members = all.map(({ id, generation, url, policy, expiresAt }) => {
      const remainingMs = now === undefined ? ABSENT_MS_MAX : Math.floor(expiresAt - now);
      const validMs = Math.max(0, Math.min(remainingMs, ABSENT_MS_MAX));
      return { id, generation, url, validMs, policy: policies.indexOf(policy) };
    });
    return { policies, members };
  }
}
