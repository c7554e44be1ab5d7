/** Writes results into the marked sections of the manual. A section with incomplete results keeps its old figures. */
import { readFileSync, writeFileSync } from 'node:fs';
import type { Comparison } from './comparison.js';
import { summaryOf } from './comparison-summary.js';
import { capacityReport } from './workloads/capacity/report.js';

const PAGES = ['docs/performance.md', 'docs/design/measuring.md'];
const CHART = 'docs/charts/capacity.svg';
const SECTION = /(?<=<!-- bench: (\w+) -->\n)[\s\S]*?(?=<!-- end of \1 -->)/g;

export function withSections(page: string, sections: Readonly<Record<string, string>>): string {
  return page.replace(SECTION, (old, name: string) => (name in sections ? `\n${sections[name]}\n\n` : old));
}

/** Returns the names of the sections that it wrote, and of those that have only some of their results. */
export function writeToDocs(comparison: Comparison): { written: string[]; incomplete: string[] } {
  const capacity = capacityReport({
    ...comparison,
    cells: comparison.cells.filter(({ peer }) => peer !== 'halod-earlier'),
  });
  const measured = [
    ...Object.entries(capacity?.sections ?? {}).map(([name, text]) => ({
      name,
      text,
      isComplete: capacity?.isComplete,
    })),
    ...summaryOf(comparison),
  ];
  const complete = measured.filter(({ isComplete }) => isComplete);
  const sections = Object.fromEntries(complete.map(({ name, text }) => [name, text]));
  for (const page of PAGES) writeFileSync(page, withSections(readFileSync(page, 'utf8'), sections));
  if (capacity?.isComplete) writeFileSync(CHART, capacity.chart);
  return {
    written: Object.keys(sections),
    incomplete: measured.filter(({ isComplete }) => !isComplete).map(({ name }) => name),
  };
}
