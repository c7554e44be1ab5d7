/**
 * Mutants: copies of node and client with a deliberate bug. They test the delivery simulator itself, which must detect each
 * within a given number of runs. Some mutants are harmless, because another check of the product prevents the bug. No run should
 * detect these. Each mutant first runs the scripted scenarios that it names, then random ones.
 */
import type { Edit } from '../edited.js';
import type { DeliveryProfile } from './scenario.js';

export interface DeliveryMutant {
  readonly name: string;
  readonly edit: Edit;
  /** Scripted scenarios that detect it, by the short name in their `profile`. */
  readonly scenarios?: readonly string[];
  /** Profiles of random scenarios that detect it. */
  readonly profiles: readonly DeliveryProfile[];
  /** Each profile runs with seeds 1 to this, until a run detects it. */
  readonly seedsMax: number;
  /** A seed that has detected it before, and is tried first. */
  readonly likelySeed?: number;
  /** It is detected within seconds, so the test suite includes it. */
  readonly quick?: boolean;
  /** The reason why no run can detect it. */
  readonly harmless?: string;
}

/*
 * A client recognises a message that it already has by the position in the log. If the message comes again from another log, it
 * recognises the publisher's number, or the id. Each of these two edits removes one of the two checks.
 */
const WITHOUT_POSITIONS: Edit = {
  file: 'client/core/reader',
  find: 'let isOld = s <= this.#vector.lastEntryOf(log);',
  replace: 'let isOld = false;',
};
const WITHOUT_NUMBERS_AND_IDS: Edit = {
  file: 'client/core/reader',
  find: 'isOld = seq <= progress.seq;',
  replace: '',
  alsoEdit: { file: 'client/core/reader', find: 'isOld || this.#hasId(m, log)', replace: 'isOld' },
};

export const DELIVERY_MUTANTS: readonly DeliveryMutant[] = [
  {
    name: 'a new copy gets no values that have left the history',
    edit: { file: 'core/log/replication/slot-copy', find: 'store.keys.keepsIn(slot.number)', replace: 'false' },
    profiles: ['keys'],
    seedsMax: 8,
  },
  {
    name: 'a new owner answers readers before it has delivered what it holds',
    edit: { file: 'core/log/channels', find: 'this.store.channel(channel)?.isBehind !== true', replace: 'true' },
    profiles: ['arrivals'],
    seedsMax: 8,
    likelySeed: 2,
    quick: true,
  },
  {
    name: 'a restarted node mistakes an answer to its previous process for the answer to a new publish',
    edit: {
      file: 'core/delivery/routing/publish-router',
      find: 'if (to.linkNumber === this.#linkNumberOf(to.from))',
      replace: 'if (true)',
    },
    scenarios: ['numbers-reused'],
    profiles: [],
    seedsMax: 0,
    quick: true,
  },
  {
    name: 'a client that reconnects does not resume from its position',
    edit: {
      file: 'client/core/channel-readers',
      find: 'if (!c.channels.has(reader.channel))\n                this.#subscribeOn(c, reader, reader.resumeAfter);',
      replace: "if (!c.channels.has(reader.channel))\n                this.#subscribeOn(c, reader, 'now');",
    },
    profiles: ['noisy'],
    seedsMax: 20,
    quick: true,
  },
  {
    name: 'a long-poll does not report gaps',
    edit: {
      file: 'core/long-poll',
      find: 'if (gapReason !== undefined)\n            this.gaps.push',
      replace: 'if (false)\n            this.gaps.push',
    },
    profiles: ['short-history'],
    seedsMax: 40,
    quick: true,
  },
  {
    name: 'a node orders the messages of a channel by their arrival',
    edit: {
      file: 'core/log/storage/channel',
      find: 'if (stamp > this.#lastStamp) {',
      replace: 'if (true) {',
    },
    profiles: ['noisy', 'crowded'],
    seedsMax: 5,
    quick: true,
  },
  {
    name: 'an owner may order a new message before those that it already has',
    edit: {
      file: 'core/log/storage/stamp-clock',
      find: 'Math.max(nextOfSlot,',
      replace: 'Math.max(',
    },
    profiles: ['wrong-date'],
    seedsMax: 5,
    quick: true,
  },
  {
    name: 'a message that is sent again is stored and delivered again',
    edit: {
      file: 'core/log/storage/deduplicator',
      find: 'mayBeKnown = entry.seq <= producer.seq;',
      replace: 'mayBeKnown = false;',
    },
    scenarios: ['two-logs', 'two-three'],
    profiles: [],
    seedsMax: 0,
    quick: true,
  },
  {
    name: 'one copy is enough for an acknowledgement',
    edit: {
      file: 'core/log/replication/copies',
      find: 'this.#requiredHolders = acceptsFewer ? Math.min(acks, others.length + 1) : acks;',
      replace: 'this.#requiredHolders = 1;',
    },
    scenarios: ['owner-killed'],
    profiles: [],
    seedsMax: 0,
    quick: true,
  },
  {
    name: 'a copy in the same zone is enough for a commit',
    edit: {
      file: 'core/log/replication/commits',
      find: 'this.#copies.otherZones.committableUpTo(log)',
      replace: 'log.end',
    },
    scenarios: ['other-zone-slow'],
    profiles: [],
    seedsMax: 0,
    quick: true,
  },
  {
    name: "a node in the owner's zone answers the publishes that it has forwarded",
    edit: {
      file: 'core/log/replication/copies',
      find: 'otherZones.areRequired ? otherZones.suffices(peer.id) : peer.id === forwarder',
      replace: 'otherZones.suffices(peer.id) || peer.id === forwarder',
    },
    scenarios: ['other-zone-slow'],
    profiles: [],
    seedsMax: 0,
    quick: true,
  },
  {
    name: 'an owner waits forever for a zone that only other nodes reach',
    edit: { file: 'core/log/replication/other-zones', find: '< this.#options.leaseMs', replace: '< Infinity' },
    scenarios: ['owner-without-zone'],
    profiles: [],
    seedsMax: 0,
  },
  {
    name: 'a new copy does not learn which messages retention has removed',
    edit: {
      file: 'core/log/replication/gone',
      find: 'if (logs.length + removed.length + pastLogs.length === 0 || channel.isProgress)',
      replace: 'if (true)',
    },
    scenarios: ['trimmed-logs'],
    profiles: [],
    seedsMax: 0,
    quick: true,
  },
  {
    name: 'a query for history is answered before all acknowledged messages are delivered',
    edit: {
      file: 'core/delivery/history/local-reads',
      find: 'if (behind.length === 0)',
      replace: 'if (true)',
    },
    scenarios: ['no-fault'],
    profiles: ['noisy'],
    seedsMax: 5,
    quick: true,
  },
  {
    name: 'a reader of the newest messages begins one message too late',
    edit: {
      file: 'core/delivery/history/local-reads',
      find: 'this.#indexOfLast(channel, countOfLast(after))',
      replace: '1 + this.#indexOfLast(channel, countOfLast(after))',
    },
    scenarios: ['newest-first'],
    profiles: [],
    seedsMax: 0,
    quick: true,
  },
  {
    name: 'the page before a message includes that message',
    edit: {
      file: 'core/delivery/history/local-reads',
      find: 'return upTo;',
      replace: 'return upTo + 1;',
    },
    scenarios: ['no-fault'],
    profiles: [],
    seedsMax: 0,
    quick: true,
  },
  {
    name: 'copies keep deleted messages',
    edit: {
      file: 'core/log/storage/deletions',
      find: 'channel.addDeletion({ stamp, target, askedAt });',
      replace: 'if (!channel.slot.isServed) return; channel.addDeletion({ stamp, target, askedAt });',
    },
    scenarios: ['deleted'],
    profiles: [],
    seedsMax: 0,
    quick: true,
  },
  {
    name: 'an unstored message resets the position of its reader to the beginning',
    edit: {
      file: 'core/delivery/feed/feed',
      find: 'ephemeralEntry(this.#lasting(message), cursor);',
      replace: 'ephemeralEntry(this.#lasting(message), new Map());',
    },
    scenarios: ['typing'],
    profiles: [],
    seedsMax: 0,
    quick: true,
  },
  {
    name: 'a reader does not learn the numbers of deleted messages',
    edit: {
      file: 'core/delivery/history/local-reads',
      find: '(isDuplicate || isVoid)',
      replace: '(isDuplicate || this.#store.entries.at(address).isErased)',
    },
    scenarios: ['away-deleted'],
    profiles: [],
    seedsMax: 0,
    quick: true,
  },
  {
    name: 'an unstored message advances the position like a stored one',
    edit: { file: 'wire/entry/entry', find: 's: first[1],', replace: 's: first[1] + 1,' },
    scenarios: ['typing'],
    profiles: [],
    seedsMax: 0,
    quick: true,
  },
  {
    name: 'each node uses its own wall clock',
    edit: {
      file: 'core/cluster/clock',
      find: 'return this.#offsetMs + now;',
      replace: 'return this.#wallNow();',
    },
    scenarios: ['date-ahead'],
    profiles: ['wrong-date'],
    seedsMax: 10,
    quick: true,
  },
  {
    name: 'a message that two owners stored reaches a reader twice',
    edit: {
      file: 'core/delivery/feed/feed',
      find: 'if (this.#mayHaveDuplicates && ',
      replace: 'if (false && ',
    },
    scenarios: ['node-changes-side'],
    profiles: [],
    seedsMax: 0,
    quick: true,
  },
  {
    name: 'retention removes messages that are not delivered yet',
    edit: {
      file: 'core/log/storage/store',
      find: '&& (!channel.slot.isServed || this.entries.isDelivered(channel, first))',
      replace: '',
    },
    profiles: ['short-history'],
    seedsMax: 40,
  },
  {
    name: "an owner stores a publisher's message although the previous one is missing",
    edit: {
      file: 'core/log/owner/owner',
      find: 'if (producer !== undefined && seq > producer.seq + 1)',
      replace: 'if (false)',
    },
    profiles: ['short-history', 'split'],
    seedsMax: 40,
    likelySeed: 11,
    quick: true,
  },
  {
    name: 'entries that a node confirmed before its restart still count as copies',
    edit: { file: 'core/log/storage/log', find: 'this.#match = 0;', replace: ';' },
    profiles: ['small-side'],
    seedsMax: 40,
    quick: true,
  },
  {
    name: 'a node does not send the owner the entries that it holds',
    edit: {
      file: 'core/log/replication/copies',
      find: '? [this.#table?.ownerOf(number)]',
      replace: '? []',
    },
    profiles: ['small-side'],
    seedsMax: 40,
    likelySeed: 4,
    quick: true,
  },
  {
    name: 'the journal lacks the entries from other nodes',
    edit: {
      file: 'core/log/channels',
      find: 'this.#journal?.onReceived(stored);',
      replace: ';',
    },
    profiles: ['outage'],
    seedsMax: 40,
    quick: true,
  },
  {
    name: "a client does not notice a hole in a publisher's numbers",
    edit: { file: 'client/core/reader', find: 'if (seq > progress.seq + 1 &&', replace: 'if (false &&' },
    profiles: ['leaky'],
    seedsMax: 40,
    quick: true,
  },
  {
    name: 'a client does not recognise a message that comes again from another log',
    edit: WITHOUT_NUMBERS_AND_IDS,
    scenarios: ['two-logs'],
    profiles: ['split', 'noisy'],
    seedsMax: 150,
    quick: true,
  },
  {
    name: 'a client does not recognise any message that it already has',
    edit: { ...WITHOUT_POSITIONS, alsoEdit: WITHOUT_NUMBERS_AND_IDS },
    profiles: ['planned', 'quiet'],
    seedsMax: 20,
    quick: true,
  },
  {
    name: 'a client does not recognise a message by its position',
    edit: WITHOUT_POSITIONS,
    profiles: ['planned'],
    seedsMax: 40,
  },
];
