/** Waits for a condition during a shutdown. */
import { setTimeout as pause } from 'node:timers/promises';

const CHECK_INTERVAL_MS = 10;

/** Polls, because a shutdown happens once, and events would burden every request, job and stream before it. */
export async function waitWhile(isTrue: () => boolean): Promise<void> {
  while (isTrue()) await pause(CHECK_INTERVAL_MS);
}
