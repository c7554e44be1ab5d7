/** Writes results into the marked sections of the manual. A section without results keeps its figures and their origin. */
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

/** Returns the names of the sections that it wrote. */
export function writeToDocs(comparison: Comparison): string[] {
  const capacity = capacityReport({
    ...comparison,
    cells: comparison.cells.filter(({ peer }) => peer !== 'halod-earlier'),
  });
  const complete = summaryOf(comparison).filter(({ isComplete }) => isComplete);
  const sections = { ...capacity?.sections, ...Object.fromEntries(complete.map(({ name, text }) => [name, text])) };
  for (const page of PAGES) writeFileSync(page, withSections(readFileSync(page, 'utf8'), sections));
  if (capacity !== undefined) writeFileSync(CHART, capacity.chart);
  return Object.keys(sections);
}
