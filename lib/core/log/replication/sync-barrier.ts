/**
 * With `--fsync always`, an entry counts as held only once it is on the disk itself. So commits wait for an fsync, and so does every
 * message from which a peer could conclude that this node holds an entry. One fsync serves all that was written before it began.
 * With `--fsync second`, only commits wait, and only while the other zones are missing (other-zones.ts).
 */
import type { ReplicationMessage } from '../../../wire/peer/replication.js';
import { Deque } from '../../runtime/memory/deque.js';
import type { ChannelsPorts, JournalPort } from '../ports.js';
import type { SlotLog } from '../storage/log.js';
import { NO_REQUEST, type Peer } from './peer.js';

/**
 * A node stops after this many calls of `failIfStuck` without a finished fsync, if other nodes can take over. The next call and the
 * takeover must fit into the 10 s within which clients are served (docs/faults.md).
 */
const STUCK_CHECKS_MAX = 8;

interface Waiting {
  /** The value of `JournalPort.appended` that `synced` has to reach. */
  readonly upTo: number;
  readonly action: () => void;
}

export class SyncBarrier {
  readonly #flushJournal: () => void;
  readonly #port: JournalPort;
  readonly #send: ChannelsPorts['send'];
  /** Invariant: sorted by `upTo`. */
  readonly #waiting = new Deque<Waiting>();
  /** For each log, the last entry that is known to be on the disk. */
  readonly #syncedEnds = new WeakMap<SlotLog, number>();
  #stuckChecks = 0;

  constructor(flushJournal: () => void, port: JournalPort, send: ChannelsPorts['send']) {
    this.#flushJournal = flushJournal;
    this.#port = port;
    this.#send = send;
  }

  get hasWork(): boolean {
    return this.#waiting.length > 0 && this.#waiting.peek()!.upTo <= this.#port.synced;
  }

  releaseSynced(): void {
    while (this.hasWork) {
      this.#stuckChecks = 0;
      this.#waiting.shift()!.action();
    }
  }

  /** Sends in order, after the fsync. Requests and answers about no slots only renew a lease, so they skip the queue. */
  send(peer: Peer, message: ReplicationMessage): void {
    const isLeaseMessage =
      'slots' in message && message.request !== NO_REQUEST && message.slots.length + message.held.length === 0;
    if (isLeaseMessage || this.#flushAndCheckSynced()) return this.#send(peer.id, message);
    // the bytes of a push are only valid in this turn
    const lasting = message.type === 'push' ? { ...message, bytes: Buffer.from(message.bytes) } : message;
    const { resetCount } = peer;
    this.#afterSync(() => {
      if (peer.resetCount === resetCount) this.#send(peer.id, lasting);
    });
  }

  /** The last entry of the log that is on the disk. If it has later ones, `onSynced` is called once these are there too. */
  syncedEndOf(log: SlotLog, onSynced: () => void): number {
    const { end } = log;
    const synced = this.#flushAndCheckSynced() ? end : (this.#syncedEnds.get(log) ?? 0);
    this.#syncedEnds.set(log, synced);
    if (synced < end) {
      this.#afterSync(() => {
        this.#syncedEnds.set(log, end);
        onSynced();
      });
    }
    return synced;
  }

  afterSync(action: () => void): void {
    if (this.#flushAndCheckSynced()) action();
    else this.#afterSync(action);
  }

  /** Call it about once a second. Counting calls instead of time keeps a stalled process from blaming its disk. */
  failIfStuck(canBeReplaced: boolean): void {
    this.#stuckChecks = this.#waiting.length === 0 || this.hasWork ? 0 : this.#stuckChecks + 1;
    if (this.#stuckChecks > STUCK_CHECKS_MAX && canBeReplaced)
      this.#port.fail(`fsync has not finished in ${STUCK_CHECKS_MAX} s, so this node stops and the others take over`);
  }

  #flushAndCheckSynced(): boolean {
    this.#flushJournal();
    return this.#waiting.length === 0 && this.#port.synced === this.#port.appended;
  }

  #afterSync(action: () => void): void {
    this.#waiting.push({ upTo: this.#port.appended, action });
    this.#port.sync();
  }
}
