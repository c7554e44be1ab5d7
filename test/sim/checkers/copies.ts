/**
 * Tracks which nodes hold which entries, from their `hold` events. If an acknowledgement reports k copies, k running nodes, the
 * owner included, must hold the entry at that moment. So the events must be sorted by time.
 */

export class Holders {
  /** Log id → holder (`node/generation`) → number of the last entry that it holds. */
  readonly #held = new Map<string, Map<string, number>>();

  onHold(node: string, generation: number, log: string, upTo: number): void {
    let holders = this.#held.get(log);
    if (holders === undefined) {
      holders = new Map();
      this.#held.set(log, holders);
    }
    const holder = `${node}/${generation}`;
    holders.set(holder, Math.max(upTo, holders.get(holder) ?? 0));
  }

  /** This process of the node has ended. */
  onGone(node: string, generation: number): void {
    for (const holders of this.#held.values()) holders.delete(`${node}/${generation}`);
  }

  /** `entry` is `<log id>.<number in base 36>`. Returns undefined if no `hold` event named this log. */
  copiesOf(entry: string): number | undefined {
    const dot = entry.indexOf('.');
    const holders = this.#held.get(entry.slice(0, dot));
    if (holders === undefined) return undefined;
    const number = Number.parseInt(entry.slice(dot + 1), 36);
    let copies = 0;
    for (const upTo of holders.values()) if (upTo >= number) copies++;
    return copies;
  }
}
