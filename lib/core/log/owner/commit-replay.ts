/**
 * Passes the last messages of a failed owner to this node's `CommitWatcher`, because the owner's watcher may not have
 * finished with them. Its progress is not replicated, so some of the messages are watched twice.
 */

import { TIMEOUTS } from '../../../base/timeouts.js';
import { STAMPS_PER_MS } from '../../../wire/entry/entry-bytes.js';
import type { Table } from '../../cluster/table/table.js';
import { COST } from '../../runtime/slices.js';
import type { ClusterHealth } from '../health.js';
import type { ChannelsPorts, LivePeer } from '../ports.js';
import type { Copies } from '../replication/copies.js';
import type { Channel } from '../storage/channel.js';
import type { SlotLog } from '../storage/log.js';
import type { ChannelStore } from '../storage/store.js';

/** A watcher has finished with a message after this time. */
const WATCHED_MS = TIMEOUTS.unreachedAfterMs + 1_000;
/** Covers `WATCHED_MS` and the time that it takes to detect a failure. */
const AGE_MS_MAX = 30_000;

type CommitReplayPorts = ChannelsPorts & { readonly health: ClusterHealth };

export class CommitReplay {
  readonly #store: ChannelStore;
  readonly #copies: Copies;
  readonly #ports: CommitReplayPorts;
  #peers: readonly LivePeer[] = [];

  constructor(store: ChannelStore, copies: Copies, ports: CommitReplayPorts) {
    this.#store = store;
    this.#copies = copies;
    this.#ports = ports;
  }

  onTable(table: Table, live: readonly LivePeer[], now: number): void {
    const { commits, slices, timers } = this.#ports;
    if (commits === undefined) return;
    const oldest = this.#store.stampAt(now - AGE_MS_MAX);
    const failed = new Set(this.#copies.failedMembers);
    for (const peer of this.#peers.filter(({ id }) => failed.has(id))) {
      // by the end of the owner's lease, the takeover has fetched the entries that only other copies had
      timers.after(this.#store.options.leaseMs, () => slices.add(this.#replay(peer, table, oldest)));
    }
    this.#peers = live.filter(({ id }) => id !== this.#copies.self.id && !failed.has(id));
  }

  /** The process is back, or this node is the one that is cut off. */
  #seemsToRun({ id, generation }: LivePeer): boolean {
    const current = this.#peers.find((peer) => peer.id === id);
    if (current !== undefined) return current.generation === generation;
    return this.#ports.health.outage !== null && !this.#ports.isRefusing(id);
  }

  /** `table` is the first one after the failure. The node may have restarted since, and got its slots back. */
  *#replay(failed: LivePeer, table: Table, oldest: number): Generator<number, void> {
    if (this.#seemsToRun(failed)) return;
    const slots = [...this.#store.slots];
    let since = oldest;
    for (const { logs } of slots) {
      // the process was still running when it wrote its newest entry
      for (const log of logs)
        if (isWriter(failed, log)) since = Math.max(since, log.lastStamp - WATCHED_MS * STAMPS_PER_MS);
      yield COST.check;
    }
    for (const slot of slots) {
      const isInherited = table.ownerOf(slot.number) === this.#copies.self.id || this.#copies.owns(slot.number);
      if (isInherited && slot.lastStamp >= since)
        for (const channel of slot.iterateChannels()) yield* this.#replayChannel(channel, failed, since);
      yield COST.check;
    }
  }

  *#replayChannel(channel: Channel, failed: LivePeer, since: number): Generator<number, void> {
    const { entries } = this.#store;
    const { commits } = this.#ports;
    yield COST.check;
    if (!commits?.watches(channel.name)) return;
    for (const address of entries.between(channel, since, channel.lastStamp)) {
      const { log } = entries.partAt(channel, address);
      const entry = entries.at(address);
      if (entry.isMessage && isWriter(failed, log)) {
        const message = entry.toEntry(log.id, channel.name, channel.othersInHead(log));
        // a deleted message may not be erased yet
        if ((channel.deletionOf(message.id, message.user)?.stamp ?? 0) < entry.stamp) commits.onCommitted(message);
      }
      yield COST.send;
    }
  }
}

function isWriter({ id, generation }: LivePeer, { writer }: SlotLog): boolean {
  return writer?.node === id && writer.generation === generation;
}
