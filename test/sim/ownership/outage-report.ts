/** Summarises how long slots lacked an owner in many scenarios, for each cause, and compares that with the bounds. */
import type { MeasuredOutage } from './outages.js';

interface Row {
  /** How long each outage lasted. */
  readonly durationsMs: number[];
  /** The outage that came closest to its bound. */
  worst: MeasuredOutage | undefined;
}

export class OutageReport {
  readonly #rows = new Map<string, Row>();

  add(measured: MeasuredOutage): void {
    const { cause, returned, isOnlyFault } = measured.outage;
    const name = isOnlyFault ? `${cause}${returned ? ', returned' : ''}` : 'with several faults';
    const row = this.#rows.get(name) ?? { durationsMs: [], worst: undefined };
    this.#rows.set(name, row);
    row.durationsMs.push(measured.ms);
    if (row.worst === undefined || shareOfBound(measured) > shareOfBound(row.worst)) row.worst = measured;
  }

  rows(): string[] {
    return [...this.#rows]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, { durationsMs, worst }]) => {
        const ms = durationsMs.sort((a, b) => a - b);
        const quantile = (share: number) => ms[Math.min(ms.length - 1, Math.floor(ms.length * share))]!.toFixed(0);
        const closest = `closest to its bound: ${worst!.ms.toFixed(0)} of ${worst!.boundMs.toFixed(0)}`;
        return `  ${name}: ${ms.length} outages, ms p50 ${quantile(0.5)} p99 ${quantile(0.99)} max ${quantile(1)}; ${closest}`;
      });
  }
}

function shareOfBound({ ms, boundMs }: MeasuredOutage): number {
  return ms / boundMs;
}
