/** Warns the operator when this node does not form one cluster with its seeds, or with other nodes that it has met. */

import { escapeControls } from '../../../base/control-characters.js';
import { OLDEST_RELEASE } from '../../../base/oldest-release.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import { isLoopback } from '../../../config/openness.js';
import { expectedMembers, type SavedMembership } from '../../../core/cluster/membership/memory.js';
import { type DialFailure, isLive, type Member } from '../../../core/cluster/membership/types.js';
import type { Core } from '../../../core/core.js';
import type { NodeId } from '../../../wire/ids.js';
import { isOtherRelease } from '../../../wire/peer/handshake.js';
import { isForeignAddress } from '../../process/net/listen-url.js';
import type { LinkPeer, LocalNode } from './handshake.js';
import type { LinkEnd, PeerLink } from './link.js';
import type { SeedRefusal } from './seed-refusal.js';

export const SHARED_IDENTITY_ADVICE =
  'if --data or --key-file was copied, stop the copy, and give it an empty data directory and a key of its own';
const HOME_SECRET_ADVICE =
  'this node has no secret, so it joins only the nodes of one user on one machine, and joins halod 1.0.0 only with --insecure';

/**
 * A stranger is an unknown node at a member's address. It may be that member without its key, so it has this long to
 * join through its seeds before a warning.
 */
const STRANGER_GRACE_MS = 5_000;
/** After a seed has refused this node, others have this long to accept it. They may still be starting. */
const ACCEPTANCE_WAIT_MS = 10_000;
/** The wait is shorter if no seed is unreachable, or if `bootstrap` would soon make this node a cluster of its own. */
const SHORT_ACCEPTANCE_WAIT_MS = 1_500;
const URLS_SHOWN_MAX = 5;

export interface LinkWarningsPorts {
  core(): Pick<Core, 'state' | 'membership' | 'channels'>;
  now(): number;
  notice(text: string): void;
  /** `key` identifies repetitions; by default the text does. */
  warn(text: string, key?: string): void;
  onRefused(refusal: SeedRefusal): void;
}

interface SeedFailure {
  readonly why: DialFailure;
  readonly text: string;
  /** When the seed began to fail in this way. */
  readonly since: number;
}

export class LinkWarnings {
  readonly #self: LocalNode;
  readonly #bootstrap: boolean;
  readonly #isWorker: boolean;
  readonly #ports: LinkWarningsPorts;
  /** Why the last dial of each seed failed. */
  readonly #failures = new Map<string, SeedFailure>();
  /** Seeds and URLs of former members at which a server has answered during the start, whether or not it is a node. */
  readonly #answeringUrls = new Set<string>();
  /** The strangers whose `STRANGER_GRACE_MS` is running. */
  readonly #strangers = new Set<NodeId>();
  readonly #timers = new Set<NodeJS.Timeout>();
  readonly #startedAt: number;
  #hasHadLink = false;

  /** `isWorker`: the node shares its URL on purpose, with the other workers of `node:cluster`. */
  constructor(self: LocalNode, bootstrap: boolean, isWorker: boolean, ports: LinkWarningsPorts) {
    this.#self = self;
    this.#bootstrap = bootstrap;
    this.#isWorker = isWorker;
    this.#ports = ports;
    this.#startedAt = ports.now();
  }

  stop(): void {
    for (const timer of this.#timers) clearTimeout(timer);
  }

  onUp(peer: LinkPeer, seed: string | undefined): void {
    this.#hasHadLink = true;
    if (seed !== undefined) this.#failures.delete(seed);
    if (peer.url !== this.#self.url) this.#failures.delete(peer.url);
    const { url } = this.#self;
    if (peer.url === url && !this.#isWorker)
      this.#warn(`another node has the URL ${url} too; set --advertise to an address that leads to this node alone`);
    // a node that starts before its machine has an address falls back to loopback, and keeps that URL
    if (isLoopback(hostOf(url)) && isForeignAddress(hostOf(peer.url)))
      this.#warn(
        `this node gives ${url} as its address, which the nodes on other machines cannot reach; if it started before the network was up, restart it, and otherwise check --host and --advertise`,
      );
  }

  onUnreachable(peer: NodeId, url: string): void {
    this.#warn(
      `node ${peer} is alive, but this node cannot reach it at ${url}, nor does it connect to this node at ${this.#self.url}; readers here get no messages of its channels. Check the network, including its MTU and bandwidth, and --advertise on both nodes`,
    );
  }

  onDialFailed(seed: string, why: DialFailure, end: LinkEnd): void {
    const previous = this.#failures.get(seed);
    const isRepeated = previous?.why === why;
    const failure = { why, text: this.#describe(end), since: isRepeated ? previous.since : this.#ports.now() };
    this.#failures.set(seed, failure);
    if (why === 'rejected' || why === 'incompatible') return this.#reportUnlessAcceptedSoon(seed, end, isRepeated);
    const isOwnAddress = why === 'self' || (why === 'refused' && seed === this.#self.url);
    if (isOwnAddress) return;
    if (end.isMisconfigured || this.#isLastingProblem(seed, failure)) this.#warn(`${seed}: ${failure.text}`);
  }

  /** Seeds also fail on an ordinary day, while their nodes start, restart or are busy for a moment. */
  #isLastingProblem(seed: string, { why, since }: SeedFailure): boolean {
    const { membership, channels } = this.#ports.core();
    const hasLasted = (from: number): boolean => this.#ports.now() - from >= TIMEOUTS.lastingMs;
    if (!this.#hasHadLink) return hasLasted(this.#startedAt);
    const members = membership.members();
    if (members.some((member) => member.state === 'left' && member.record.url === seed)) return false;
    // a seed that keeps timing out may be running a cluster of its own
    if (why === 'timeout') return hasLasted(since);
    // a seed may have been stopped on purpose, so a closed port only matters while a failed member is missing
    return members.some((m) => m.state === 'failed' && hasLasted(m.stateSince) && !channels.health.isReplaced(m.id));
  }

  /** Unlike `onDialFailed`, this is called for each address, even if another address of the seed accepts this node. */
  onHandshakeFailed(
    { role, remote, peer }: Pick<PeerLink, 'role' | 'remote' | 'peer'>,
    end: LinkEnd,
    seed?: string,
  ): void {
    const isJoining = this.#ports.core().state === 'joining';
    if (isJoining && role === 'dialer' && (end.isForeign || end.kind === 'rejected'))
      this.#answeringUrls.add(seed ?? remote);
    if (end.code === 'stranger' && peer !== null) return this.#onStranger(peer, role === 'dialer' ? remote : null);
    if (role === 'listener') {
      // anyone can cause this warning, so all addresses share the key `release` by which repetitions are suppressed
      if (isOtherRelease(end) && end.endedByUs)
        this.#warn(`a node at ${remote} connects, but ${this.#explain(end)}`, 'release');
      return;
    }
    // once this node has joined, a refusal at a failed member's address is expected, because another cluster may use it now
    const matters = seed !== undefined || isOtherRelease(end) || isJoining;
    if (matters && end.kind === 'rejected' && ['secret', 'differs', 'quarantined'].includes(end.code))
      this.#warn(`${seed ?? remote}: ${this.#describe(end)}`);
  }

  /** Called if the node does not serve yet after some seconds. Says so if it has found no running cluster. */
  reportIfWaiting(level: 'notice' | 'warning', saved: SavedMembership | null): void {
    const { state, membership } = this.#ports.core();
    const members = membership.members().filter(isLive);
    if (state !== 'joining' || members.some(({ record }) => record.state !== 'joining')) return;
    const present = new Set(members.map(({ record }) => record.url));
    const formerUrls = saved?.members.map(({ url }) => url) ?? [];
    const missing = [...new Set([...this.#failures.keys(), ...formerUrls])].filter(
      (url) => !present.has(url) && this.#failures.get(url)?.why !== 'self',
    );
    const withReason = (url: string): string => [url, this.#failures.get(url)?.text].filter(Boolean).join(': ');
    const where = missing.length === 0 ? '' : ` (${missing.slice(0, URLS_SHOWN_MAX).map(withReason).join(', ')})`;
    const waiting = `this node waits for the other nodes of its cluster${where}`;
    if (level === 'notice') return this.#ports.notice(waiting);
    // a cluster may run behind a seed that answers, and a second one beside it would lose messages
    const answering = missing.find((url) => this.#answeringUrls.has(url));
    const advice =
      answering === undefined ? this.#adviceFor(members, saved) : `${answering} answers, but does not let it join`;
    this.#warn(`${waiting}; ${advice}`);
  }

  /** Advises `bootstrap` only where the rules in founding.ts require it, because it can split a cluster. */
  #adviceFor(joining: readonly Member[], saved: SavedMembership | null): string {
    const isAlone = joining.length === 1;
    const isAbsent = ({ id }: { id: NodeId }): boolean => !joining.some((member) => member.id === id);
    const mayBeOutdated = saved?.hasLeft && expectedMembers(saved).some(isAbsent);
    if (!isAlone && !mayBeOutdated)
      return 'those that it has found are starting too, and will form the cluster with it';
    if (this.#bootstrap) return 'unless they answer soon, it will start without them';
    return 'if they are gone for good, the option bootstrap lets it serve without them';
  }

  #reportUnlessAcceptedSoon(seed: string, end: LinkEnd, isRepeated: boolean): void {
    const { code } = end;
    if (isRepeated || (code !== 'secret' && code !== 'differs')) return;
    const check = ({ isLastCheck }: { isLastCheck: boolean }): void => {
      if (this.#hasHadLink || this.#ports.core().state !== 'joining') return;
      const isAnotherUnreachable = [...this.#failures.values()].some(
        ({ why }) => why === 'refused' || why === 'timeout',
      );
      if (isLastCheck || this.#bootstrap || !isAnotherUnreachable)
        this.#ports.onRefused({ seed, code, text: escapeControls(this.#explain(end)) });
    };
    this.#after(SHORT_ACCEPTANCE_WAIT_MS, () => check({ isLastCheck: false }));
    this.#after(ACCEPTANCE_WAIT_MS, () => check({ isLastCheck: true }));
  }

  /** `dialledUrl`: where this node has found the stranger; null if the stranger has found this node. */
  #onStranger({ id, url }: LinkPeer, dialledUrl: string | null): void {
    if (this.#strangers.has(id)) return;
    this.#strangers.add(id);
    this.#after(STRANGER_GRACE_MS, () => {
      this.#strangers.delete(id);
      if (this.#ports.core().membership.get(id) !== undefined) return;
      const what =
        dialledUrl === null
          ? `node ${id} at ${url} looks for a former member of its cluster at the address of this node`
          : `the unknown node ${id} answers at ${dialledUrl}, the address of a former member`;
      this.#warn(
        `${what}, so the two stay apart. If they belong together, make one a --seed of the other; if not, give each cluster its own name with --cluster`,
      );
    });
  }

  #after(delayMs: number, act: () => void): void {
    const timer = setTimeout(() => {
      this.#timers.delete(timer);
      act();
    }, delayMs).unref();
    this.#timers.add(timer);
  }

  #describe(end: LinkEnd): string {
    return end.code ? `${end.code}: ${this.#explain(end)}` : end.text;
  }

  /** The text may be the other node's, which cannot know what this node needs. */
  #explain(end: LinkEnd): string {
    if (end.code === 'secret' && this.#self.usesHomeSecret) return `${end.text}; ${HOME_SECRET_ADVICE}`;
    return isOtherRelease(end) ? `${end.text} (this node works with halod ${OLDEST_RELEASE} or later)` : end.text;
  }

  /** Escapes the text, because it may quote what the other side has sent. */
  #warn(text: string, key?: string): void {
    this.#ports.warn(escapeControls(text), key);
  }
}

/** Returns '' if `url` is not valid, because another node may send any text. */
function hostOf(url: string): string {
  return URL.canParse(url) ? new URL(url).hostname : '';
}
