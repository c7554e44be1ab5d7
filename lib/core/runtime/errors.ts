/** Errors after which a node stops, or closes the link with a peer. */

/** This node has broken one of its own invariants. The process must stop before it spreads wrong data. */
export class InvariantBroken extends Error {
  override readonly name = 'InvariantBroken';
}

/**
 * A peer sent something that contradicts what this node holds. This node cannot tell which of the two is wrong, so it
 * closes the link, as it does for malformed bytes.
 */
export class Contradiction extends Error {
  override readonly name = 'Contradiction';
}

/** The journal could not be written. The node must stop, or it would confirm messages that it does not have after a restart. */
export class JournalError extends Error {
  override readonly name: string = 'JournalError';
}

/**
 * Checks an invariant of this node's own state, also in production. Input from a client, a peer or a disk must never be able to
 * break it: invalid input is refused, or is a `Contradiction`.
 */
export function assert(holds: boolean, invariant: string): asserts holds {
  if (!holds) throw new InvariantBroken(`broken invariant: ${invariant}`);
}
