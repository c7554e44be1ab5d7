/** Exchanges settings with the other members, and reports those that differ in the log and in a metric. */

import { escapeControls } from '../../../base/control-characters.js';
import type { NodeOptions } from '../../../config/options.js';
import { isLive, type Member } from '../../../core/cluster/membership/types.js';
import type { NodeId } from '../../../wire/ids.js';
import type { Announcement } from '../../../wire/peer/announcement.js';
import { differingFlags, type RetentionOptions } from '../../disk/policy.js';
import type { LinkPeer } from '../links/handshake.js';
import { ClusterRetention, type ClusterRetentionPorts } from './cluster-retention.js';
import { COMPARED_NAMES, compareDigests, digestsOf } from './compared.js';
import type { KnownPolicy } from './known-policies.js';
import { raisedMessageSize, shortRetentionWarning } from './message-size.js';

const CHECK_INTERVAL_MS = 1_000;
/** If one node has more secrets than another for this long, a rotation was left unfinished. */
const ROTATION_MS_MAX = 3_600_000;

export interface MemberSettingsPorts extends ClusterRetentionPorts {
  now(): number;
  step(act: (now: number) => void): void;
  /** Sends the announcement over all links. */
  announce(announcement: Announcement): void;
  /** Called once this node or a peer accepts messages above 64 KiB. A peer says so before it sends one. */
  allowLargeMessages(): void;
  wantsUnreached(): boolean;
}

interface PeerSettings {
  readonly generation: number;
  readonly historyMemory: number;
  digests: Announcement['settings'];
  /** Since when each secret has been in rotation between the two nodes. */
  readonly rotatingSince: Map<string, number>;
  /** The warnings about the peer that were emitted and still apply. */
  warnings: readonly string[];
}

export class MemberSettings {
  readonly #ports: MemberSettingsPorts;
  readonly #retention: ClusterRetention;
  readonly #peers = new Map<NodeId, PeerSettings>();
  #options: NodeOptions;
  /** What `#digests` are computed from. Null until the first link, because a node without peers needs no digests. */
  #digestedOptions: NodeOptions | null = null;
  #digests: Announcement['settings'] = {};
  #timer: NodeJS.Timeout | null = null;
  #hasLargeMessages = false;

  constructor(options: NodeOptions, self: Omit<KnownPolicy, 'policy'>, ports: MemberSettingsPorts) {
    this.#options = options;
    this.#ports = ports;
    this.#retention = new ClusterRetention(options, self, ports);
  }

  /** Restores the history from `--data`. Call it before the core starts. */
  start(now: number): void {
    if (raisedMessageSize(this.#options) !== undefined) this.#allowLargeMessages();
    const warning = shortRetentionWarning(this.#options);
    if (warning !== undefined) this.#ports.warn(warning);
    this.#retention.restore(now);
    this.#timer = setInterval(() => this.#check(), CHECK_INTERVAL_MS).unref();
  }

  stop(): void {
    if (this.#timer === null) return;
    clearInterval(this.#timer);
    this.#timer = null;
    this.#retention.save(this.#ports.now());
  }

  /** Call it when secrets have been reloaded. */
  renew(options: NodeOptions): void {
    this.#options = options;
    if (this.#digestedOptions !== null) void this.#computeDigests();
  }

  /** The longest retention that any member is known to ask for. */
  retentionOptions(): RetentionOptions {
    return this.#retention.options;
  }

  /** The largest `historyMemory` among the peers. */
  get peersMemory(): number {
    return Math.max(0, ...[...this.#peers.values()].map(({ historyMemory }) => historyMemory));
  }

  /** For each setting, the number of live members that differ from this node. */
  countDiffering(): (readonly [setting: string, members: number])[] {
    const settings = this.#compareAllAndWarn(this.#ports.now());
    return ['retention', ...COMPARED_NAMES].map((name) => [name, settings.filter((other) => other === name).length]);
  }

  announcement(): Announcement {
    if (this.#digestedOptions === null) void this.#computeDigests();
    const large = this.#hasLargeMessages && { hasLargeMessages: true };
    const unreached = this.#ports.wantsUnreached() && { wantsUnreached: true };
    const own = { settings: this.#digests, historyMemory: this.#options.historyMemory };
    return { ...this.#retention.export(this.#ports.now()), ...own, ...large, ...unreached };
  }

  /** Call it when the announcement has changed. */
  announce(): void {
    const hasHadLink = this.#digestedOptions !== null;
    if (hasHadLink) this.#ports.announce(this.announcement());
  }

  #allowLargeMessages(): void {
    if (this.#hasLargeMessages) return;
    this.#hasLargeMessages = true;
    this.#ports.allowLargeMessages();
    this.announce();
  }

  onAnnouncement({ id, generation }: LinkPeer, announcement: Announcement): void {
    if (announcement.hasLargeMessages) this.#allowLargeMessages();
    const { historyMemory = 0 } = announcement;
    if (this.#peers.get(id)?.generation !== generation)
      this.#peers.set(id, { generation, historyMemory, digests: {}, rotatingSince: new Map(), warnings: [] });
    this.#peers.get(id)!.digests = announcement.settings;
    this.#retention.learn(announcement, id, this.#ports.now());
    this.#check();
  }

  async #computeDigests(): Promise<void> {
    const options = this.#options;
    this.#digestedOptions = options;
    try {
      const digests = await digestsOf(options);
      const hasStopped = this.#timer === null;
      if (hasStopped || this.#digestedOptions !== options) return;
      this.#digests = digests;
      this.#ports.announce(this.announcement());
      this.#check();
    } catch (error) {
      this.#ports.warn(`could not compare settings with other nodes: ${(error as Error).message}`);
    }
  }

  #check(): void {
    this.#ports.step((now) => {
      const havePoliciesChanged = this.#retention.update(now);
      if (havePoliciesChanged) this.#ports.announce(this.announcement());
      this.#compareAllAndWarn(now);
    });
  }

  /** Returns the name of a setting once for each live member that differs in it. */
  #compareAllAndWarn(now: number): string[] {
    return [...this.#peers].flatMap(([id, peer]) => {
      const member = this.#ports.core.membership.get(id);
      if (member !== undefined && isLive(member)) return this.#compare(member, peer, now);
      if (this.#retention.policyOf(id) === undefined) this.#peers.delete(id);
      return [];
    });
  }

  #compare({ id, record: { url } }: Member, peer: PeerSettings, now: number): string[] {
    const own = this.#retention.ownPolicy;
    const settings: string[] = [];
    const warnings: string[] = [];
    const report = (setting: string, text: string): void => {
      settings.push(setting);
      warnings.push(escapeControls(`${url} has ${text}`));
    };
    const policy = this.#retention.policyOf(id) ?? own;
    const flags = policy === own ? '' : differingFlags(own, policy).join(', ');
    if (flags !== '')
      report('retention', `other history limits than this node (${flags}); the longest apply until all members agree`);
    for (const name of COMPARED_NAMES) {
      const [ours, theirs] = [this.#digests[name], peer.digests[name]];
      // digests are missing while they are being computed
      const result = ours && theirs ? compareDigests(ours, theirs) : 'same';
      if (result !== 'rotating') peer.rotatingSince.delete(name);
      else if (!peer.rotatingSince.has(name)) peer.rotatingSince.set(name, now);
      if (result === 'different') report(name, `another --${name} than this node; give all nodes the same`);
      else if (result === 'rotating' && now - peer.rotatingSince.get(name)! >= ROTATION_MS_MAX)
        report(name, `had more or fewer values of --${name} than this node for an hour; finish the rotation`);
    }
    for (const text of warnings) if (!peer.warnings.includes(text)) this.#ports.warn(text);
    peer.warnings = warnings;
    return settings;
  }
}
