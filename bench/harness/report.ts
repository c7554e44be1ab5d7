/**
 * Saves the results of every benchmark in the same form: raw data as JSON, a page with tables, and charts.
 * They go to bench/out, which git ignores.
 */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Chart, drawChart } from './chart.js';
import { printed } from './stats.js';

export interface Report {
  /** Markdown, which shows a chart with `ResultFiles.chartLink`. */
  readonly page: string;
  /** By name. A string is a finished SVG. */
  readonly charts?: Readonly<Record<string, Chart | string>>;
}

export function table(head: readonly string[], rows: readonly (readonly (string | number)[])[]): string {
  const line = (cells: readonly (string | number)[]) =>
    `| ${cells.map((cell) => (typeof cell === 'number' ? printed(cell) : cell)).join(' | ')} |`;
  return [line(head), line(head.map((_, column) => (column === 0 ? '---' : '--:'))), ...rows.map(line)].join('\n');
}

export class ResultFiles {
  readonly directory = join('bench', 'out');
  readonly #name: string;
  readonly #extends: boolean;

  constructor(name: string, { extend }: { readonly extend?: boolean }) {
    this.#name = name;
    this.#extends = extend === true;
  }

  get pageFile(): string {
    return join(this.directory, `${this.#name}.md`);
  }

  /** The data of earlier runs; undefined if there is none, or without --extend. */
  load<T>(): T | undefined {
    const file = join(this.directory, `${this.#name}.json`);
    return this.#extends && existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as T) : undefined;
  }

  /** May be called after every step of a long run: if the run is killed, the files of the last finished step remain. */
  save(data: object, { page, charts = {} }: Report): void {
    mkdirSync(this.directory, { recursive: true });
    this.#write('.json', formatData(data));
    this.#write('.md', `${page.trim()}\n`);
    for (const [chart, content] of Object.entries(charts))
      this.#write(`-${chart}.svg`, typeof content === 'string' ? content : drawChart(content));
  }

  chartLink(chart: string): string {
    return `![${chart}](${this.#name}-${chart}.svg)`;
  }

  #write(ending: string, text: string): void {
    const file = join(this.directory, `${this.#name}${ending}`);
    writeFileSync(`${file}.new`, text);
    renameSync(`${file}.new`, file);
  }
}

/** JSON with one line per item of a list, so that diffs are readable. */
function formatData(data: object): string {
  const parts = Object.entries(data).map(([key, value]) => {
    const text = Array.isArray(value)
      ? `[\n${value.map((item) => `  ${JSON.stringify(item, rounded)}`).join(',\n')}\n ]`
      : JSON.stringify(value, rounded);
    return ` ${JSON.stringify(key)}: ${text}`;
  });
  return `{\n${parts.join(',\n')}\n}\n`;
}

/** Rounds numbers in JSON, because no figure is precise to more than four decimals. */
function rounded(_key: string, value: unknown): unknown {
  return typeof value === 'number' && !Number.isInteger(value) ? Math.round(value * 1e4) / 1e4 : value;
}
