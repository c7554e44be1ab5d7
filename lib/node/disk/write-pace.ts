/** The one detector of slow writes and fsyncs. The scheduler, the operator's warning and the core (withdrawal.ts) all act on its findings. */
import { readFileSync } from 'node:fs';
import { MiB } from '../../config/kinds.js';
import type { DiskPace } from '../../core/log/ports.js';

/** Fewer writes in a row may just have waited for a processor. */
const PAUSE = { ms: 20, inARow: 2 } as const;
const WARNING = { ms: 100, inARow: 5 } as const;
/** The disk blocks the node once writes of `ms` each, with shorter gaps between them, have taken `totalMs`. */
const BLOCKING = { ms: 500, writes: 2, totalMs: 2_000 } as const;
/** Far below `BLOCKING.ms`, so that a disk near that limit does not change its pace all the time. */
const QUICK_MS = 250;
/** A large record is a sign of load, so this much of its time is not blamed on the disk. */
const MS_PER_BYTE = 100 / MiB;
/** A disk that has blocked must be quick for `ms`. That doubles with each relapse, because it may be slow only under traffic. */
const RECOVERY = { ms: 10_000, msMax: 320_000, relapseWithinMs: 60_000 } as const;

export class WritePace {
  readonly #now: () => number;
  readonly #processorMs: () => number;
  #last = { tookMs: 0, diskMs: 0, endedAt: 0 };
  #totalWriteMs = 0;
  /** The disk's share of the last fsync, or of the running one if that is more. Null while fsyncs do not matter. */
  #syncMs: number | null = null;
  readonly #inARow = { pause: 0, warning: 0 };
  #streak = { writes: 0, totalMs: 0, endsAt: 0 };
  /** Null unless the disk has blocked the node, and has not recovered yet. */
  #recoversAt: number | null = null;
  #recoveredAt = Number.NEGATIVE_INFINITY;
  #recoveryMs: number = RECOVERY.ms;

  constructor(now = () => performance.now(), processorMs = readProcessorMs) {
    this.#now = now;
    this.#processorMs = processorMs;
  }

  get pace(): DiskPace {
    if (this.#recoversAt === null) return this.#diskMs < QUICK_MS ? 'quick' : 'slow';
    return this.#isBlocking ? 'blocking' : 'slow';
  }

  /** The duration of the last write if writes are slow enough to pause between them, and otherwise 0. */
  get slowWriteMs(): number {
    return this.#inARow.pause >= PAUSE.inARow ? this.#last.tookMs : 0;
  }

  get deservesWarning(): boolean {
    return this.#inARow.warning >= WARNING.inARow;
  }

  /** A node without channels writes nothing, so only test writes show a recovery. They take at most a third of its time. */
  get needsTestWrite(): boolean {
    const { endedAt, tookMs } = this.#last;
    return this.#recoversAt !== null && this.#now() - endedAt >= Math.max(BLOCKING.ms, 2 * tookMs);
  }

  /** Whether commits were waiting for fsyncs when the disk blocked, so that fsyncs must recover too. */
  get needsTestSync(): boolean {
    return this.#recoversAt !== null && this.#syncMs !== null;
  }

  get #diskMs(): number {
    return Math.max(this.#last.diskMs, this.#syncMs ?? 0);
  }

  /**
   * Returns a function that gives the processor time since this call, or 0 if that is unknown. Reading the processor's
   * time costs more than a quick write, so it begins after the first slow one.
   */
  #startProcessorTimer(now: number): () => number {
    const isSuspect = now < this.#streak.endsAt || this.pace !== 'quick';
    if (!isSuspect) return () => 0;
    const before = this.#processorMs();
    return () => this.#processorMs() - before || 0;
  }

  get #isBlocking(): boolean {
    const { writes, totalMs, endsAt } = this.#streak;
    return writes >= BLOCKING.writes && totalMs >= BLOCKING.totalMs && this.#now() < endsAt;
  }

  measure(bytes: number, write: () => void): void {
    const beganAt = this.#now();
    const elapsedProcessorMs = this.#startProcessorTimer(beganAt);
    write();
    const endedAt = this.#now();
    const tookMs = endedAt - beganAt;
    const diskMs = tookMs - elapsedProcessorMs() - bytes * MS_PER_BYTE;
    this.#last = { tookMs, diskMs, endedAt };
    this.#totalWriteMs += tookMs;
    this.#inARow.pause = tookMs < PAUSE.ms ? 0 : this.#inARow.pause + 1;
    this.#inARow.warning = tookMs < WARNING.ms ? 0 : this.#inARow.warning + 1;
    if (diskMs >= BLOCKING.ms) this.#extendStreak(beganAt, diskMs);
    this.#trackRecovery(this.#diskMs, endedAt);
  }

  /**
   * An fsync that commits wait for counts as one write. Also call the returned function while the fsync runs, because
   * clients cannot wait for two long ones to end.
   */
  beginSync(bytes: number, isAwaited: () => boolean): (state: 'running' | 'ended') => void {
    const [beganAt, writeMsBefore] = [this.#now(), this.#totalWriteMs];
    const elapsedProcessorMs = this.#startProcessorTimer(beganAt);
    let countedMs = 0;
    return (state) => {
      if (!isAwaited() && !this.needsTestSync) {
        this.#syncMs = null;
        return;
      }
      // a thread that computes or writes notices the end of an fsync late
      const busyMs = elapsedProcessorMs() + this.#totalWriteMs - writeMsBefore;
      const diskMs = this.#now() - beganAt - busyMs - bytes * MS_PER_BYTE;
      this.#syncMs = state === 'ended' ? diskMs : Math.max(diskMs, this.#syncMs ?? 0);
      if (isAwaited() && diskMs >= BLOCKING.ms) {
        this.#extendStreak(beganAt, diskMs, countedMs);
        countedMs = diskMs;
      }
      this.#trackRecovery(this.#diskMs, this.#now());
    };
  }

  /** `countedMs` is the part of a running fsync that the streak already includes. */
  #extendStreak(beganAt: number, diskMs: number, countedMs = 0): void {
    const { writes, totalMs } = beganAt < this.#streak.endsAt ? this.#streak : { writes: 0, totalMs: 0 };
    this.#streak = {
      writes: countedMs > 0 ? writes : writes + 1,
      totalMs: totalMs + diskMs - countedMs,
      endsAt: this.#now() + diskMs,
    };
  }

  #trackRecovery(diskMs: number, now: number): void {
    if (this.#recoversAt === null) {
      if (diskMs < BLOCKING.ms || !this.#isBlocking) return;
      const isRelapse = now - this.#recoveredAt < RECOVERY.relapseWithinMs;
      this.#recoveryMs = isRelapse ? Math.min(2 * this.#recoveryMs, RECOVERY.msMax) : RECOVERY.ms;
    } else if (diskMs < QUICK_MS) {
      if (now >= this.#recoversAt) [this.#recoversAt, this.#recoveredAt] = [null, now];
      return;
    }
    this.#recoversAt = now + this.#recoveryMs;
  }
}

/** For how long this thread has used a processor or waited for one. NaN if the system does not say; only Linux does. */
function readProcessorMs(): number {
  try {
    const [runningNs, waitingNs] = readFileSync('/proc/thread-self/schedstat', 'latin1').split(' ');
    return (Number(runningNs) + Number(waitingNs)) / 1e6;
  } catch {
    return Number.NaN;
  }
}
