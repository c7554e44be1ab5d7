/** Keeps a stall of the test's process from refilling the quotas of its nodes. */
import type { ExecutionContext } from 'ava';
import { TokenBucket } from '../../../../lib/core/runtime/token-bucket.js';

const TICK_MS = 10;

/** Until this serial test ends, all token buckets follow a clock in which a stall counts as one tick. */
export function refillSteadily(t: ExecutionContext): void {
  let now = performance.now();
  const timer = setInterval(() => (now += TICK_MS), TICK_MS);
  const { spend } = TokenBucket.prototype;
  TokenBucket.prototype.spend = function (amount) {
    return spend.call(this, amount, now);
  };
  t.teardown(() => {
    clearInterval(timer);
    TokenBucket.prototype.spend = spend;
  });
}
