/** Percentiles, and how figures are printed. */

/** By nearest rank, so each result is one of the values; a share of 0.5 is the median. NaN if there are no values. */
export function percentiles(values: ArrayLike<number>, ...shares: readonly number[]): number[] {
  const sorted = Float64Array.from(values).sort();
  return shares.map((share) => sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)] ?? Number.NaN);
}

export function percentile(values: ArrayLike<number>, share: number): number {
  return percentiles(values, share)[0]!;
}

/** Of a few runs. With an even number it is the mean of the middle two, because the lower one would favour low figures. */
export function median(values: readonly number[]): number {
  const sorted = Float64Array.from(values).sort();
  return (sorted[Math.floor((sorted.length - 1) / 2)]! + sorted[Math.floor(sorted.length / 2)]!) / 2;
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

export function mean(values: readonly number[]): number {
  return sum(values) / values.length;
}

/** Rounded like 0.12, 1.23, 12.3, 123 and 1,234. Whole numbers have no decimals. */
export function printed(value: number): string {
  if (!Number.isFinite(value)) return '–';
  const size = Math.abs(value);
  if (size >= 1_000) return Math.round(value).toLocaleString('en-US');
  if (size >= 100 || Number.isInteger(value)) return value.toFixed(0);
  return value.toFixed(size >= 10 ? 1 : 2);
}

/** `median (smallest..largest)` of several runs. */
export function printedRuns(values: readonly number[]): string {
  const [min, max] = percentiles(values, 0, 1).map(printed);
  return min === max ? min! : `${printed(median(values))} (${min}..${max})`;
}
