/** The only source of random numbers in the core. Nodes pass node:crypto, the simulator a seeded generator. */
export interface Random {
  /** Uniform in [0, 1). */
  next(): number;
  /** Uniform integer in [0, limit). */
  below(limit: number): number;
  /** A name of `bytes` random bytes, as base64url without padding. */
  name(bytes: number): string;
}

/** Shuffles an array in place, with the same probability for every order (Fisher–Yates). */
export function shuffle<T>(items: T[], random: Random): T[] {
  for (let i = items.length - 1; i > 0; i--) {
    const j = random.below(i + 1);
    [items[i], items[j]] = [items[j] as T, items[i] as T];
  }
  return items;
}
