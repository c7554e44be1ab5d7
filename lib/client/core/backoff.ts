/** How long to wait before the next attempt to connect, to get a token or to publish. */
import { ceilingMs } from '../../base/retry.js';
import { CLIENT_LIMITS } from './limits.js';
import type { ConnectionOptions } from './ports.js';

/** Keeps a client with a long list of addresses from trying many times a second. */
const WAITS_PER_CAP_MAX = 5;

/**
 * Exponential, with full jitter: clients that fail together do not try again together. `tries`: how many waits came before this
 * one. `random` is uniform in [0, 1). `waitsPerCap`: this many waits in a row must fit into the cap.
 */
export function backoffMs(options: ConnectionOptions, tries: number, random: number, waitsPerCap = 1): number {
  const { backoffBaseMs = CLIENT_LIMITS.backoffBaseMs, backoffCapMs = CLIENT_LIMITS.backoffCapMs } = options;
  const shareMs = Math.max(backoffBaseMs, backoffCapMs / Math.min(waitsPerCap, WAITS_PER_CAP_MAX));
  return random * ceilingMs(backoffBaseMs, Math.min(shareMs, backoffCapMs), tries);
}

/** The wait before a publish is sent again: between half and all of the exponential backoff. */
export function retryDelayMs(tries: number, random: number): number {
  return ceilingMs(CLIENT_LIMITS.retryBaseMs, CLIENT_LIMITS.retryCapMs, tries) * (0.5 + random / 2);
}
