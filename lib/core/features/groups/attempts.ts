/** How often a group tries a message, and how long it waits in between. */

import { LIMITS } from '../../../base/limits.js';
import type { PatternMessageOf } from '../../../wire/peer/patterns.js';

/** A setting is absent if it was never set. */
export interface AttemptSettings {
  readonly attempts?: number | undefined;
  /** The wait after the first failure. It doubles with each further one. */
  readonly backoffMs?: number | undefined;
}

const DEFAULT_BACKOFF_MS = 1_000;

export function isLastTry(tries: number, { attempts = LIMITS.groupTriesMax }: AttemptSettings): boolean {
  return tries >= attempts;
}

export function waitMsAfter(tries: number, { backoffMs = DEFAULT_BACKOFF_MS }: AttemptSettings): number {
  return Math.min(backoffMs * 2 ** (tries - 1), LIMITS.groupBackoffMsMax);
}

/** The settings as they are sent between nodes. */
type Retries = PatternMessageOf<'group-put'>['retries'];

export function retriesOf({ attempts, backoffMs }: AttemptSettings): Retries {
  return { attempts: attempts ?? null, backoffMs: backoffMs ?? null };
}

export function attemptSettingsOf(retries: Retries): AttemptSettings {
  const { attempts = null, backoffMs = null } = retries ?? {};
  return { ...(attempts !== null && { attempts }), ...(backoffMs !== null && { backoffMs }) };
}
