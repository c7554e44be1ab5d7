/**
 * Whatever a member sends may at worst close its own link. To test this, valid frames are recorded, with every type of message,
 * then changed at random and sent to the other nodes.
 */

import type { Core } from '../../lib/core/core.js';
import { ALL_GRANTS } from '../../lib/core/delivery/grants.js';
import type { NodeId } from '../../lib/wire/ids.js';
import { encodeHolds } from '../../lib/wire/peer/holds.js';
import { encodeMembership } from '../../lib/wire/peer/membership.js';
import { encodePattern } from '../../lib/wire/peer/patterns.js';
import { decodeFrame } from '../../lib/wire/peer/peer-frame.js';
import { encodePresence } from '../../lib/wire/peer/presence.js';
import { encodeReplication } from '../../lib/wire/peer/replication.js';
import { encodeRevocations } from '../../lib/wire/peer/revocations.js';
import { encodeRouting } from '../../lib/wire/peer/routing.js';
import { encodeSurvey } from '../../lib/wire/peer/surveys.js';
import { SeededRandom } from '../sim/world-random.js';
import { TestCluster, type TestNode } from './cluster.js';
import { frameOf, mutateFrame } from './mutations.js';

const revocation = {
  kind: 'kick',
  subject: 'bob',
  channel: 'room:1',
  version: 1_700_000_000_000,
  before: 1_700_000_000_000,
  until: 0,
  expiresAt: 1_700_000_100_000,
} as const;

/** Frames with messages that hardly ever occur in the recorded traffic. */
function rareFrames(target: NodeId): Uint8Array[] {
  const digests = Array.from({ length: 16 }, (_, i) => i);
  const position = '1~AAAAAAAA.1';
  return [
    encodeMembership({ type: 'ping-request', seq: 1, target }),
    encodeMembership({ type: 'indirect-ack', seq: 1 }),
    encodeMembership({ type: 'nack', seq: 1 }),
    encodeMembership({
      type: 'sync',
      count: 9,
      parts: [{ bits: 4, prefix: 2 ** 31, digests }],
      lists: [{ bits: 8, prefix: 0, entries: [[target, 7]] }],
    }),
    encodeMembership({ type: 'want', ids: [target] }),
    encodeReplication({ type: 'offer', held: [] }),
    encodeRouting({ type: 'interest-renew', items: [{ channel: 'room:1', streamId: 1 }] }),
    encodeRouting({ type: 'feed-gap', channel: 'room:1', streamId: 1, reason: 'size', position }),
    encodeRouting({ type: 'feed-position', channel: 'room:1', streamId: 1, position }),
    encodeRouting({ type: 'feed-end', channel: 'room:1', streamId: 1 }),
    encodeRouting({ type: 'move-ask', waiting: 3 }),
    encodeRouting({ type: 'move-grant', count: 3, spreadMs: 10 }),
    encodeRevocations({ type: 'revocations', req: 1, wantsYours: true, items: [revocation] }),
    encodeRevocations({ type: 'revocations-merged', req: 1 }),
    encodeRevocations({ type: 'revocations-digest', digest: 7 }),
    encodePresence({ type: 'unwatch', channel: 'room:1' }),
    encodeSurvey({ type: 'list-channels', req: 1, match: 'room:*' }),
    encodeSurvey({ type: 'unsubscribe-user', req: 1, user: 'bob', channel: 'room:1' }),
    encodeSurvey({ type: 'notify-transports', req: 1, user: 'bob', notice: 'a' }),
    encodeSurvey({ type: 'survey-answer', req: 1, channels: [['room:1', 2]] }),
    encodeSurvey({ type: 'inspect', req: 1, question: '["trend",0]' }),
    encodeSurvey({ type: 'report', req: 1, report: '{}' }),
    encodeHolds({ type: 'hold-stored', req: 1 }),
    encodeHolds({ type: 'holds-full', groups: ['group1'] }),
    encodePattern({ type: 'old-group-request', req: 1 }),
    encodePattern({ type: 'group-return', req: 1, iteration: '1', group: 'group1', receipt: 'AAAAAAAA', count: 1 }),
    encodePattern({ type: 'pattern-close', stream: 1 }),
    encodePattern({
      type: 'pattern-relay',
      from: target,
      to: target,
      message: encodePattern({ type: 'pattern-wake', stream: 1 }),
    }),
  ].map((message) => frameOf('', '', [message]));
}

const sink = { entry: () => undefined, send: () => undefined, close: () => undefined };

/**
 * At every node, a client reads, publishes with an id and with a sequence number, and asks for history and presence. `round` must
 * be a new number each time, because publishers are named after it.
 */
function useAllNodes(cluster: TestCluster, random: SeededRandom, round: number): void {
  for (const node of cluster.nodes.filter(({ alive }) => alive)) {
    const { core } = node;
    const channel = `room:${random.below(6)}`;
    const session = core.openSession(
      sink,
      { user: random.pick(['', 'alice', 'bob']), grants: ALL_GRANTS, firstConnectedAt: 0, relay: true, movable: false },
      cluster.now,
    );
    session.onMessage({ type: 'subscribe', channel, after: 'start', presence: { state: round } }, cluster.now);
    cluster.publish(node, channel, round);
    const numbered = {
      channel,
      user: '',
      explicitId: '',
      publisher: `publisher${node.index}${round}`,
      seq: 1,
      data: '"numbered"',
    };
    core.publish({ ...numbered, firstTriedAt: cluster.now, done: () => undefined }, cluster.now);
    core.history(channel, 'start', 10, () => undefined, cluster.now);
    core.presence(channel, 'app', () => undefined, cluster.now);
    usePatterns(core, cluster, round);
    cluster.run(20);
    if (random.chance(0.7)) session.onClosed(cluster.now);
  }
}

/** A reader of a pattern and a worker make each of their calls. */
function usePatterns(core: Core, cluster: TestCluster, round: number): void {
  const ignore = (): void => undefined;
  const choice = { names: ['room:*'], isLiteral: false };
  const group = `group${round % 8}`;
  core.readPattern({ choice, after: round % 2 === 0 ? 'start' : 'now', limit: 10, waitMs: 100 }, ignore, cluster.now);
  core.readPatternState(choice, '', ignore, cluster.now);
  core.putGroup(group, { choice, leaseMs: 1_000 }, ignore, cluster.now);
  core.nextBatch(
    group,
    10,
    100,
    (batch) => batch.ok && core.acknowledgeBatch(group, batch.value, ignore, cluster.now),
    cluster.now,
  );
  core.groupStatus(group, ignore, cluster.now);
  if (round % 7 === 0) core.deleteGroup(group, ignore, cluster.now);
}

/** The frames that `member` sends while clients use all nodes. */
function record(cluster: TestCluster, member: TestNode, random: SeededRandom): Uint8Array[] {
  const frames: Uint8Array[] = [];
  cluster.onOutput = (from, frame) => {
    // `frame` is null for output to clients
    if (from === member && frame !== null) frames.push(frame.slice());
  };
  for (let round = 0; round < 60; round++) {
    // a fourth node comes and goes, so that nodes take over slots and compare their lists of members
    if (round === 10) cluster.start({ seeds: [0] });
    if (round === 40) cluster.kill(cluster.nodes[3]!);
    useAllNodes(cluster, random, round);
  }
  cluster.onOutput = undefined;
  return frames;
}

/** Valid frames from `member`, one of three nodes: recorded ones, and each rare one 20 times, so that random picks hit it. */
export function honestFrames(cluster: TestCluster, member: TestNode, random: SeededRandom): Uint8Array[] {
  const recorded = record(cluster, member, random);
  return [...recorded, ...Array(20).fill(rareFrames(cluster.nodes[0]!.core.id)).flat()] as Uint8Array[];
}

/** One of three nodes, which sends frames with wrong values to the others. */
export class HostileMember {
  /** The type numbers of all messages in its frames. */
  readonly messageTypes: ReadonlySet<unknown>;
  /** Frames that it has sent to the current cluster. */
  sent = 0;
  readonly #seed: number;
  readonly #random: SeededRandom;
  readonly #frames: readonly Uint8Array[];
  #cluster: TestCluster;

  constructor(seed: number) {
    this.#seed = seed;
    // not the stream of random numbers that the cluster uses
    this.#random = new SeededRandom(seed, 9);
    this.#cluster = this.#start();
    this.#frames = honestFrames(this.#cluster, this.#cluster.nodes[2]!, this.#random);
    this.messageTypes = new Set(this.#frames.flatMap((frame) => decodeFrame(frame).messages.map(([type]) => type)));
    // from now on nodes may close their links to this member
    this.#cluster.refusals = [];
  }

  /** Sends one changed frame. @throws the error that would stop the node that receives it */
  send(): void {
    const [first, second, rogue] = this.#cluster.nodes as [TestNode, TestNode, TestNode];
    const frame = mutateFrame(this.#random.pick(this.#frames), this.#random);
    this.#random.pick([first, second]).core.onFrame(rogue.core.id, frame, this.#cluster.now);
    if (this.sent % 20 === 0) this.#cluster.run(5);
    this.sent++;
  }

  /** Lets clients use all nodes, because changed frames can only disturb something that is under way. */
  causeTraffic(): void {
    // a higher number than in all recorded rounds
    useAllNodes(this.#cluster, this.#random, 1_000 + this.sent);
  }

  /** Replaces all nodes with three new ones. */
  restartCluster(): void {
    this.#cluster = this.#start();
    this.#cluster.refusals = [];
    this.sent = 0;
  }

  /** Kills this member, and returns how the other nodes answer a publish. */
  killAndPublish(): unknown[] {
    const [first, second, rogue] = this.#cluster.nodes as [TestNode, TestNode, TestNode];
    this.#cluster.kill(rogue);
    // the others take over its slots
    this.#cluster.run(20_000);
    const published = [first, second].map((node) => this.#cluster.publish(node, 'after', 1));
    this.#cluster.run(2_000);
    return published.map(({ result }) => result);
  }

  #start(): TestCluster {
    const cluster = new TestCluster(this.#seed);
    cluster.startAll(3);
    for (const { core } of cluster.nodes) core.observePresence(() => undefined, cluster.now);
    return cluster;
  }
}
