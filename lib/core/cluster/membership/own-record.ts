/**
 * This node's own record. Only this class creates and signs it, with a higher incarnation each time that the node
 * changes its state or refutes a claim. A later generation with the same key is another process, which replaces this one.
 */

import type { Generation, NodeId } from '../../../wire/ids.js';
import type { Claim, MemberRecord, MembershipMessage, SignedState } from '../../../wire/peer/membership.js';
import { assert } from '../../runtime/errors.js';
import type { Gossip } from './gossip.js';
import type { MembershipOptions } from './options.js';
import { compareVersions, signedBytes } from './record.js';
import type { MembershipPorts } from './types.js';
import type { MemberEntry, MembershipView } from './view.js';

/** The cluster for which a record was verified. Simulated nodes share record objects, so this checks each signature only once. */
const verifiedIn = new WeakMap<MemberRecord, string>();

type Signer = Pick<MembershipPorts, 'sign' | 'verify' | 'nodeIdOf'>;

interface OwnRecordPorts {
  send(to: NodeId, message: MembershipMessage): void;
  /** Another process has this node's key and a later generation. */
  onSuperseded(generation: number): void;
  /** Other nodes could not reach this one, so its local health worsens. */
  onSuspected(): void;
}

export class OwnRecord {
  /** Invariant: its record is the last one that this process signed. A record from a peer never replaces it. */
  readonly entry: MemberEntry;
  readonly #options: MembershipOptions;
  readonly #keys: Signer;
  readonly #view: MembershipView;
  readonly #gossip: Gossip;
  readonly #ports: OwnRecordPorts;

  constructor(options: MembershipOptions, keys: Signer, view: MembershipView, gossip: Gossip, ports: OwnRecordPorts) {
    this.#options = options;
    this.#keys = keys;
    this.#view = view;
    this.#gossip = gossip;
    this.#ports = ports;
    view.merge(this.#signed({ state: options.state, version: options.version, incarnation: 0 }), 0, 'started');
    this.entry = view.get(options.id) as MemberEntry;
  }

  /** Signs and gossips the next incarnation, even if `change` is empty. */
  update(change: { state?: SignedState; version?: string }, now: number, because: string): void {
    const { state, version, generation, incarnation } = this.entry.record;
    assert(generation === this.#options.generation, 'the own record comes from this process');
    const record = this.#signed({ state, version, incarnation: incarnation + 1, ...change });
    this.#view.merge(record, now, because);
    this.#gossip.addRecord(record.id, now);
  }

  /** Another node suspects this one, or declares it failed. This node refutes that with a higher incarnation. */
  onClaim(from: NodeId, claim: Claim, now: number): void {
    const own = this.entry.record;
    // This process never had that version. If a later process did, its signed record will show that.
    if (compareVersions(claim, own) > 0) return;
    if (compareVersions(claim, own) < 0) {
      // The sender does not know this node's current record. Send it now if the sender has declared this node failed or
      // forgotten it. A mere suspicion can wait until gossip brings the record.
      if (claim.kind !== 'suspect' && claim.kind !== 'refused') this.#sendRecord(from);
      return;
    }
    if (own.state === 'left') return;
    this.update({}, now, 'refuted a claim of another node');
    if (claim.kind === 'suspect') this.#ports.onSuspected();
    this.#sendRecord(from);
  }

  /** Another node has sent a record with this node's id. */
  onRecord(record: MemberRecord): void {
    // This object has the newest record that this process made, so a newer one comes from another process with the same key.
    if (compareVersions(record, this.entry.record) > 0 && this.isAuthentic(record))
      this.#ports.onSuperseded(record.generation);
  }

  /** A link has opened to another process with the same key. The newer process sends its record, which stops the older one. */
  onDuplicateIdentity(generation: Generation): void {
    const own = this.entry.record;
    if (generation > own.generation) this.#ports.onSuperseded(generation);
    else this.#sendRecord(own.id);
  }

  #sendRecord(to: NodeId): void {
    this.#ports.send(to, { type: 'news', records: [this.entry.record], claims: [] });
  }

  /** Whether the record is signed with the key that belongs to its id. */
  isAuthentic(record: MemberRecord): boolean {
    const { cluster } = this.#options;
    if (verifiedIn.get(record) === cluster) return true;
    const isAuthentic =
      this.#keys.nodeIdOf(record.key) === record.id &&
      this.#keys.verify(record.key, signedBytes(cluster, record), record.signature);
    if (isAuthentic) verifiedIn.set(record, cluster);
    return isAuthentic;
  }

  #signed(fields: { state: SignedState; version: string; incarnation: number }): MemberRecord {
    const { id, key, generation, url, weight, zone, cluster } = this.#options;
    const record = { id, key, generation, url, weight, zone, ...fields };
    return { ...record, signature: this.#keys.sign(signedBytes(cluster, record)) };
  }
}
