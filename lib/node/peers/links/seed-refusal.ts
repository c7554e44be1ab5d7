/** It has a file of its own, so that the package's public types need none of the links'. */

/** A seed has refused this node for a reason that retrying would not change, and no node has accepted it. */
export interface SeedRefusal {
  readonly seed: string;
  readonly code: 'secret' | 'differs';
  readonly text: string;
}
