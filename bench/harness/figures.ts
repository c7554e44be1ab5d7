/** Measured figures, some with a goal that decides whether a run succeeds. */
import { table } from './report.js';
import { printed } from './stats.js';

export interface Figure {
  readonly name: string;
  readonly value: number;
  readonly unit?: string;
  /** The goal is a value of at most this. It is missed if the value is larger, or NaN because it could not be measured. */
  readonly goalMax?: number;
}

function isMissed({ value, goalMax }: Figure): boolean {
  return goalMax !== undefined && !(value <= goalMax);
}

/** Small values get three decimals, so that a value just above its goal does not look equal to it. */
function precisely(value: number): string {
  return Number.isInteger(value) || !(Math.abs(value) < 10) ? printed(value) : value.toFixed(3);
}

export function figureTable(figures: readonly Figure[]): string {
  const rows = figures.map((figure) => {
    const { name, value, unit = '', goalMax } = figure;
    const goal = goalMax === undefined ? '' : `≤ ${precisely(goalMax)} ${unit}`.trim();
    return [name, `${precisely(value)} ${unit}`.trim(), isMissed(figure) ? `${goal}, **missed**` : goal];
  });
  return table(['', 'measured', 'goal'], rows);
}

export function missedGoals(figures: readonly Figure[]): string[] {
  return figures
    .filter(isMissed)
    .map(({ name, value, goalMax }) => `${name}: ${printed(value)}, the goal is at most ${goalMax}`);
}
