/**
 * Ends each channel whose writer has died, so that its readers do not wait forever. Each node checks the `WRITER_LISTS`
 * (writers.ts) that it owns.
 */
import { HalodError } from '../../../base/errors.js';
import type { Boundary } from '../../process/boundary.js';
import { append } from '../../process/core-queries.js';
import { draftOf, type PublishContext } from '../publish.js';
import { newestMessage, removeWriter, WRITER_DIED, WRITER_LISTS } from './writers.js';

const CHECK_MS = 1_000;
/**
 * A writer counts as dead after this many checks in a row without a heartbeat. Counting checks instead of time means that a writer
 * is not blamed for a stall of this node, a step of its clock, or a time in which the cluster could not store heartbeats.
 */
const SILENT_CHECKS_MAX = 8;
/**
 * During a partition the wait is longer, because heartbeats may be reaching the other side. It is still limited,
 * because that side may be dead.
 */
const SILENT_CHECKS_IN_SPLIT = 60;
/** Heartbeats need time to arrive after a partition has healed. */
const SILENT_CHECKS_AFTER_SPLIT = 15;

export interface SilentWritersContext extends PublishContext {
  readonly boundary: Boundary;
}

interface Silence {
  /** The version of the writer's last heartbeat. */
  readonly version: string;
  /** The number of checks without a new heartbeat. */
  checks: number;
  /** Rises while there are signs of a partition, and never falls. */
  checksMax: number;
  isBeingEnded: boolean;
}

export class SilentWriters {
  readonly #context: () => SilentWritersContext;
  /** Keyed by the channel that is being written. */
  #silences = new Map<string, Silence>();
  #timer: NodeJS.Timeout | undefined;

  constructor(context: () => SilentWritersContext) {
    this.#context = context;
  }

  start(): void {
    this.#timer ??= setInterval(() => this.#check(), CHECK_MS).unref();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  #check(): void {
    const { core, now } = this.#context();
    const { channels } = core;
    const previous = this.#silences;
    this.#silences = new Map();
    if (!channels.store.keys.wasUsed || channels.copies.refusesPublishes || !channels.health.lease.isValid(now()))
      return;
    const mayBeSplit = channels.health.mayBeSplitting || channels.health.mayBeSplit;
    for (const list of WRITER_LISTS) {
      const keys = channels.store.keys.of(list);
      if (!keys?.count || !channels.isReadable(list)) continue;
      for (const { key: channel, version, length } of keys.allNewest()) {
        const isRemoved = length === 0;
        if (isRemoved) continue;
        const known = previous.get(channel);
        const silence =
          known?.version === version
            ? known
            : { version, checks: 0, checksMax: SILENT_CHECKS_MAX, isBeingEnded: false };
        this.#silences.set(channel, silence);
        if (mayBeSplit)
          silence.checksMax = Math.min(silence.checks + SILENT_CHECKS_AFTER_SPLIT, SILENT_CHECKS_IN_SPLIT);
        silence.checks++;
        if (silence.checks > silence.checksMax && !silence.isBeingEnded) void this.#end(channel, silence);
      }
    }
  }

  /** If it fails, the next check tries again. */
  async #end(channel: string, silence: Silence): Promise<void> {
    const context = this.#context();
    const { core, now } = context;
    silence.isBeingEnded = true;
    try {
      // a recent chunk also proves that the writer is alive, since chunks and heartbeats use different connections
      const newest = await newestMessage(context, channel);
      const isWriting =
        newest !== undefined && Math.abs(core.clock.at(now()) - newest.time) < SILENT_CHECKS_MAX * CHECK_MS;
      // a heartbeat or a sign of a partition may have come during the read
      const isOverdue = this.#silences.get(channel) === silence && silence.checks > silence.checksMax;
      if (isWriting || !isOverdue) return;
      const result = await append(context, draftOf(channel, WRITER_DIED, { end: 'error', id: core.newId() }), now());
      if (result.ok || !new HalodError(result.code, result.message).retry) await removeWriter(context, channel);
    } catch (error) {
      if (!(error instanceof HalodError)) context.boundary.handleError(error);
    } finally {
      silence.isBeingEnded = false;
    }
  }
}
