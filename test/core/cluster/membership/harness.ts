/** The membership of a single node, with real signatures. Lists the messages that it sends and the calls that it makes. */
import { createHash, generateKeyPairSync, type KeyObject, sign, verify } from 'node:crypto';
import { Membership } from '../../../../lib/core/cluster/membership/membership.js';
import { type MembershipOptions, TIMINGS } from '../../../../lib/core/cluster/membership/options.js';
import { signedBytes } from '../../../../lib/core/cluster/membership/record.js';
import type { NodeId } from '../../../../lib/wire/ids.js';
import type { Claim, MemberRecord, MembershipMessage } from '../../../../lib/wire/peer/membership.js';
import { SeededRandom } from '../../../sim/world-random.js';

export class TestIdentity {
  readonly key: Uint8Array;
  readonly id: NodeId;
  readonly #privateKey: KeyObject;

  constructor() {
    const { publicKey, privateKey } = generateKeyPairSync('ed25519');
    this.#privateKey = privateKey;
    this.key = new Uint8Array(publicKey.export({ format: 'der', type: 'spki' }).subarray(-32));
    this.id = idOf(this.key);
  }

  sign(bytes: Uint8Array): Uint8Array {
    return new Uint8Array(sign(null, bytes, this.#privateKey));
  }

  /** A record with these changes, signed by this identity. */
  record(changes: Partial<MemberRecord> = {}, cluster = 'test'): MemberRecord {
    const { signature: _, ...fields } = {
      id: this.id,
      key: this.key,
      generation: 1_000,
      incarnation: 0,
      state: 'alive' as const,
      url: 'http://peer',
      weight: 1,
      zone: '',
      version: '1',
      signature: undefined,
      ...changes,
    };
    return { ...fields, signature: this.sign(signedBytes(cluster, fields)) };
  }
}

/** The id that belongs to a public key, as in lib/node/peers/identity.ts. */
export function idOf(key: Uint8Array): NodeId {
  const digits = 'abcdefghijklmnopqrstuvwxyz234567';
  let bits = 0n;
  for (const byte of createHash('sha256').update(key).digest().subarray(0, 13)) bits = (bits << 8n) | BigInt(byte);
  let id = '';
  for (let i = 0; i < 20; i++) id += digits[Number((bits >> BigInt(99 - i * 5)) & 31n)];
  return id as NodeId;
}

/** The bytes before an Ed25519 key in SPKI format. */
const SPKI_PREFIX = Buffer.from('302a300506032b6570032100', 'hex');

function verifySignature(key: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean {
  return verify(null, bytes, { key: Buffer.concat([SPKI_PREFIX, key]), format: 'der', type: 'spki' }, signature);
}

export class TestMembership {
  readonly identity = new TestIdentity();
  readonly membership: Membership;
  readonly sent: { to: NodeId; message: MembershipMessage }[] = [];
  readonly banned: NodeId[] = [];
  readonly closedLinks: NodeId[] = [];
  readonly dialled: string[] = [];
  readonly transitions: string[] = [];
  /** The generation of a later process with the same key, once this node has learned of it. */
  supersededBy: number | undefined;
  now = 0;

  constructor(options: Partial<MembershipOptions> = {}) {
    this.membership = new Membership(
      {
        cluster: 'test',
        id: this.identity.id,
        key: this.identity.key,
        generation: 1_000,
        url: 'http://self',
        weight: 1,
        zone: '',
        version: '1',
        seeds: [],
        state: 'alive',
        timing: TIMINGS.lan,
        ...options,
      },
      {
        send: (to, _, message) => this.sent.push({ to, message }),
        dial: (url) => this.dialled.push(url),
        close: (peer) => this.closedLinks.push(peer),
        ban: (peer) => this.banned.push(peer),
        sign: (bytes) => this.identity.sign(bytes),
        verify: verifySignature,
        nodeIdOf: idOf,
        random: new SeededRandom(1),
        onViewChange: () => undefined,
        onSuperseded: (generation) => {
          this.supersededBy = generation;
        },
        onTransition: (id, from, to) => this.transitions.push(`${id === this.identity.id ? 'self' : id} ${from} ${to}`),
      },
    );
    this.membership.start(0);
  }

  receive(from: TestIdentity, records: readonly MemberRecord[], claims: readonly Claim[] = []): void {
    this.membership.onMessage(from.id, { type: 'news', records, claims }, this.now);
  }

  /** Lets `ms` pass, and calls `tick` whenever it is due. */
  advance(ms: number): void {
    const until = this.now + ms;
    while (this.membership.nextWakeAt() <= until) {
      this.now = Math.max(this.now, this.membership.nextWakeAt());
      this.membership.tick(this.now);
      this.membership.takeTableChange(this.now); // otherwise it stays due
    }
    this.now = until;
  }

  stateOf(peer: TestIdentity): string | undefined {
    return this.membership.get(peer.id)?.state;
  }

  sentTo(peer: TestIdentity): MembershipMessage[] {
    return this.sent.filter(({ to }) => to === peer.id).map(({ message }) => message);
  }
}

/** A claim about the member at this record's generation and incarnation. */
export function claim(kind: Claim['kind'], about: MemberRecord, ...reporters: TestIdentity[]): Claim {
  return {
    kind,
    id: about.id,
    generation: about.generation,
    incarnation: about.incarnation,
    reporters: reporters.map(({ id }) => id),
  };
}
