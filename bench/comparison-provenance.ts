/** The note below a table of the manual: where its figures come from, and whether anything went wrong in their runs. */
import { type Cell, type Comparison, faultsOf } from './comparison.js';

const distinct = (texts: readonly string[], separator: string): string => [...new Set(texts)].join(separator);

function troublesOf(cell: Cell): string[] {
  const withProblems = cell.runs.filter(({ problems }) => problems.length > 0).length;
  const troubles = [
    ...(faultsOf(cell) === 'none' ? [] : [faultsOf(cell)]),
    ...(cell.failures.length > 0 ? [`failed runs: ${cell.failures.length}`] : []),
    ...(withProblems > 0 ? [`runs with errors or closed connections: ${withProblems}`] : []),
  ];
  return troubles.map((trouble) => `\`${cell.peer}\` on ${cell.variant} (${trouble})`);
}

export function provenanceOf({ versions }: Comparison, cells: readonly Cell[]): string {
  // an origin is a command in backticks, followed by the date and the machine
  const origins = cells.map(({ origin }) => origin.split(/(?<=`), /));
  const programs = cells.flatMap(({ peer }) => Object.entries(versions[peer] ?? {}).map((entry) => entry.join(' ')));
  const troubles = distinct(cells.flatMap(troublesOf), '; ');
  const commands = distinct(
    origins.map((origin) => origin[0]!),
    ' and ',
  );
  const machines = distinct(
    origins.map((origin) => origin.at(-1)!),
    '; ',
  );
  const note = `Measured on ${machines}, with ${distinct(programs, ', ')}: ${commands}.`;
  return troubles === '' ? note : `${note}\n\n**Not every run was clean:** ${troubles}.`;
}
