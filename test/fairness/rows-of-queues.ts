/** The queues and lists of the core in which requests and readers wait. */

import { LIMITS } from '../../lib/base/limits.js';
import { LostLogs } from '../../lib/core/delivery/history/lost-logs.js';
import { ENDED_READERS_MAX, EndedReaders } from '../../lib/core/features/presence/ended-readers.js';
import type { LogId } from '../../lib/wire/ids.js';
import type { TestNode } from '../core/cluster.js';
import { matching } from '../core/features/patterns/cluster.js';
import { CrowdedCluster, type MessageFields } from './crowded-cluster.js';
import { lowered, type Served, type StoreRow, servedBy, times } from './row.js';

/** All publishes come in one turn, so none is answered unless it is refused. */
function afterBurst(cluster: CrowdedCluster, count: number, fields: MessageFields, node: TestNode): Served {
  for (let i = 0; i < count; i++) cluster.begin('eve', fields, node);
  return servedBy((user) => cluster.begin(user, fields, node).result === undefined);
}

export const ROWS_OF_QUEUES: readonly StoreRow[] = [
  [
    'publishes on their way to the owner',
    () => {
      const cluster = new CrowdedCluster(2);
      const channel = cluster.channelAt(cluster.nodes[1]!);
      return afterBurst(cluster, LIMITS.publishesInFlightMax, { channel }, cluster.nodes[0]!);
    },
  ],
  [
    'publishes that wait for their copies',
    () => {
      const cluster = new CrowdedCluster(2);
      return afterBurst(cluster, LIMITS.publishesInFlightMax, {}, cluster.ownerOf('room'));
    },
  ],
  [
    'publishes that wait for their slot',
    () => {
      const cluster = new CrowdedCluster(3);
      const slot = cluster.nodes[0]!.core.placement.slotOf('room');
      cluster.kill(cluster.ownerOf('room'));
      const successor = (): TestNode | undefined => cluster.live.find(({ core }) => core.channels.owns(slot));
      cluster.runUntil(() => successor() !== undefined, 20_000);
      return afterBurst(cluster, LIMITS.slotQueueMax, {}, successor()!);
    },
  ],
  [
    'streams of patterns',
    (t) => {
      const streams = lowered(t, 'patternStreamsMax');
      const cluster = new CrowdedCluster();
      const isRead = new Map<string, boolean>();
      const read = (user: string, pattern: string): void => {
        const query = { choice: matching(pattern), after: 'now', limit: 1, waitMs: 0, user };
        const onAnswer = ({ ok }: { readonly ok: boolean }): void => void isRead.set(pattern, ok);
        cluster.nodes[0]!.core.readPattern(query, onAnswer, cluster.now);
      };
      for (let i = 0; i < streams; i++) read('eve', `room${i}:*`);
      cluster.runUntil(() => isRead.size === streams, 5_000);
      return servedBy((user) => {
        read(user, `of:${user}:*`);
        cluster.runUntil(() => isRead.has(`of:${user}:*`), 5_000);
        return isRead.get(`of:${user}:*`)!;
      });
    },
  ],
  [
    'searches for the logs that positions name',
    () => {
      const cluster = new CrowdedCluster(2);
      const { channels, placement } = cluster.ownerOf('room').core;
      const logs = new LostLogs(channels, { hasServedAlone: false, awaitsHistory: () => false }, { beganAt: 0 });
      const learnsOfGap = (log: string): boolean =>
        logs.check('room', placement.slotOf('room'), new Map([[log as LogId, 1]]), cluster.now).search === 'over';
      times(2 * LIMITS.logSearchesMax, (i) => learnsOfGap(`eve${i}`));
      for (const user of ['bob', '']) learnsOfGap(`of:${user}`);
      cluster.run(3 * channels.store.options.lostLogSearchMs);
      // a search of its own would only begin now
      const hasOwnSearch = !learnsOfGap('one more of eve');
      return { eve: hasOwnSearch, bob: learnsOfGap('of:bob'), app: learnsOfGap('of:') };
    },
  ],
  [
    'presence of readers between two polls',
    () => {
      const ended = new EndedReaders();
      const leave = (user: string, channel: string): boolean => {
        ended.add(channel, { user, info: '', state: '"a state"', stateAt: 0, tabs: [] }, 0);
        return ended.of(channel, 0).length > 0;
      };
      times(ENDED_READERS_MAX, (i) => leave('eve', `room${i}`));
      // the app is never present, but anonymous readers are
      return servedBy((user) => leave(user, `of:${user}`));
    },
  ],
];
