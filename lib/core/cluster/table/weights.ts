/** Limits the weights of members. Each node sets its own weight, and a faulty or malicious one must not get nearly all slots. */

/** A member's weight counts as at most this many times the median weight. */
const MEDIAN_MULTIPLE_MAX = 8;

/** The highest weight that counts, given the weights of all members. */
export function weightLimit(weights: readonly number[]): number {
  const sorted = [...weights].sort((a, b) => a - b);
  const median = sorted[Math.floor((sorted.length - 1) / 2)] ?? 1;
  return median * MEDIAN_MULTIPLE_MAX;
}
