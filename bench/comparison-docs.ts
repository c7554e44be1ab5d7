/** Writes results into the marked sections of the manual. A section with incomplete results keeps its old figures. */
import { readFileSync, writeFileSync } from 'node:fs';
import type { Comparison } from './comparison.js';
import { summaryOf } from './comparison-summary.js';
import { capacityReport, roomsReport } from './workloads/capacity/report.js';

const PAGE = 'docs/performance.md';
const CHART = 'docs/charts/capacity.svg';
const SECTION = /(?<=<!-- bench: (\w+) -->\n)[\s\S]*?(?=<!-- end of \1 -->)/g;

export function withSections(page: string, sections: Readonly<Record<string, string>>): string {
  return page.replace(SECTION, (old, name: string) => (name in sections ? `\n${sections[name]}\n\n` : old));
}

export function writeSections(sections: Readonly<Record<string, string>>): void {
  writeFileSync(PAGE, withSections(readFileSync(PAGE, 'utf8'), sections));
}

/** Returns the names of the sections that it wrote, and of those that have only some of their results. */
export function writeToDocs(comparison: Comparison): { written: string[]; incomplete: string[] } {
  const capacity = capacityReport({
    ...comparison,
    cells: comparison.cells.filter(({ peer }) => peer !== 'halod-earlier'),
  });
  const measured = [
    ...(capacity ? [{ name: 'capacity', text: capacity.sections.capacity, isComplete: capacity.isComplete }] : []),
    ...roomsReport(comparison),
    ...summaryOf(comparison),
  ];
  const complete = measured.filter(({ isComplete }) => isComplete);
  const sections = Object.fromEntries(complete.map(({ name, text }) => [name, text]));
  writeSections(sections);
  if (capacity?.isComplete) writeFileSync(CHART, capacity.chart);
  return {
    written: Object.keys(sections),
    incomplete: measured.filter(({ isComplete }) => !isComplete).map(({ name }) => name),
  };
}
