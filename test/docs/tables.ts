/**
 * The tables of the manual that repeat the code. In a page, such a table follows the line `<!-- npm run docs: NAME -->`.
 * Where a table has a column that the code does not know, that column is written in the page and kept.
 */

import { ERROR_MEANINGS } from '../../lib/base/error-meanings.js';
import { CLOSE, ERRORS, type ErrorCode } from '../../lib/base/errors.js';
import { LIMITS } from '../../lib/base/limits.js';
import { TIMEOUTS } from '../../lib/base/timeouts.js';
import type { OptionSpec } from '../../lib/config/kinds.js';
import { OPTION_GROUPS } from '../../lib/config/options.js';
import { formatBytes, formatDuration } from '../../lib/config/values.js';
import { createNode } from '../../lib/index.js';

type Row = readonly string[];
/** Gets the rows that the page has now and the word after the table's name, and returns the rows that it should have. */
type Table = (old: readonly Row[], part: string) => Row[] | Promise<Row[]>;

const TABLES: Readonly<Record<string, Table>> = {
  options: (_, group) => OPTION_GROUPS[group]!.map(optionRow),
  errors: () =>
    Object.entries(ERRORS).map(([name, { status, retry }]) => [
      code(name),
      String(status),
      retry ? 'Yes' : 'No',
      prose(ERROR_MEANINGS[name as ErrorCode]),
    ]),
  'close-codes': (old) =>
    Object.entries(CLOSE).map(([name, number]) => [String(number), code(name), lastCell(old, String(number))]),
  metrics: async (old) => (await servedMetrics()).map(([name, help]) => [name, prose(help), lastCell(old, name)]),
  // the page chooses the limits that concern users, by their names in the last column
  limits: (old) => old.map(([what, , name]) => [what!, limitOf(name!.replaceAll('`', '')), name!]),
};

const MARKED_TABLE = /(<!-- npm run docs: ([\w-]+) ?(\w*) -->\n\|.*\n\|.*\n)((?:\|.*\n)*)/g;

/** The page with all its marked tables up to date. */
export async function withCurrentTables(page: string): Promise<string> {
  let result = page;
  for (const [whole, head, name, part, body] of page.matchAll(MARKED_TABLE)) {
    const table = TABLES[name!];
    if (table === undefined) throw new Error(`there is no table ${name}; there are ${Object.keys(TABLES).join(', ')}`);
    const rows = await table(body!.split('\n').slice(0, -1).map(cellsOf), part!);
    result = result.replace(whole, () => head + rows.map(lineOf).join(''));
  }
  return result;
}

function cellsOf(line: string): Row {
  const cells = line.slice(1, -1).split(/(?<!\\)\|/);
  return cells.map((cell) => cell.trim().replaceAll('\\|', '|'));
}

function lineOf(row: Row): string {
  return `| ${row.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |\n`;
}

function code(text: string): string {
  return `\`${text}\``;
}

/** Turns a help text into Markdown, with a capital letter, and with flags, JSON and URLs as code. */
function prose(help: string): string {
  return help.replace(/^[a-z]/, (letter) => letter.toUpperCase()).replace(/--[a-z-]+|\{.*\}|\S+:\/\/[^\s;]+/g, code);
}

function lastCell(rows: readonly Row[], firstCell: string): string {
  return rows.find(([first]) => first === firstCell)?.at(-1) ?? '';
}

function optionRow(spec: OptionSpec): Row {
  const isOn = spec.default === true;
  const flag = isOn ? `--no-${spec.name}` : `--${spec.name} ${spec.placeholder}`.trim();
  const choices = spec.kind.type === 'choice' ? ` (${spec.kind.choices.map(code).join(', ')})` : '';
  const help = isOn ? `do not ${spec.help}` : spec.help;
  return [code(flag), code(isOn ? `${spec.key}: false` : spec.key), defaultOf(spec), prose(help) + choices];
}

function defaultOf(spec: OptionSpec): string {
  if (spec.kind.type === 'flag') return '';
  if (spec.kind.type === 'flag-or-list') return code('false');
  if (spec.kind.type === 'bytes') return formatBytes(spec.default as number);
  if (spec.kind.type === 'duration') return formatDuration(spec.default as number);
  // `null`, [] and {} stay blank
  return typeof spec.default === 'object' ? '' : String(spec.default);
}

function limitOf(name: string): string {
  const value = ({ ...LIMITS, ...TIMEOUTS } as Readonly<Record<string, number>>)[name];
  if (value === undefined) throw new Error(`LIMITS has no ${name}`);
  if (name.endsWith('Ms')) return formatDuration(value);
  if (!name.includes('Bytes')) return value.toLocaleString('en');
  return value < 1_024 ? `${value} bytes` : formatBytes(value);
}

/** The name, with labels, and the help text of each metric that a node serves. */
async function servedMetrics(): Promise<(readonly [name: string, help: string])[]> {
  const node = await createNode({ port: 0 });
  const text = await (await fetch(`${node.url}/metrics`)).text().finally(() => node.close());
  const metrics = text.matchAll(/^# HELP (halod_\w+) (.*)\n.*\n(?:\1\{(\w+)=)?/gm);
  return Array.from(
    metrics,
    ([, name, help, label]) => [code(label ? `${name}{${label}}` : name!), help!] as const,
  ).sort();
}
