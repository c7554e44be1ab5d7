/** The charts of the last five minutes, with the joins, drains and failures of nodes marked on them. */
import uPlot from 'uplot';
import { formatSize } from '../base/units.js';
import type { TrendMark, TrendSample, Trends } from '../wire/client/inspection.js';
import { byId, element, formatClock, formatNumber, show } from './text.js';

const SHOWN_MS = 300_000;
/** A sample younger than this may not have arrived from all nodes yet. */
const SETTLED_MS = 500;
const HEIGHT = 130;
const MARKS_LISTED = 6;
const MARK_LEVELS = { joined: 'good', draining: 'warn', failed: 'bad' } as const;
const SERIES_COLOURS = ['node-4', 'node-1'];

type Field = Exclude<keyof TrendSample, 'time'>;

interface ChartSpec {
  readonly id: string;
  /** The label of each series. */
  readonly series: Partial<Record<Field, string>>;
  format(value: number): string;
}

const CHARTS: readonly ChartSpec[] = [
  { id: 'clients', series: { clients: 'connected' }, format: formatNumber },
  { id: 'messages', series: { delivered: 'delivered', stored: 'stored' }, format: formatNumber },
  { id: 'delay', series: { delayMs: 'longest' }, format: (ms) => `${formatNumber(ms)} ms` },
  { id: 'memory', series: { memory: 'in all', history: 'history' }, format: formatSize },
];
/** Steps of an axis: 1, 2, 5, 10, 20, 50 … for counts, and powers of two for bytes. */
const COUNT_STEPS = Array.from({ length: 30 }, (_, i) => [1, 2, 5][i % 3]! * 10 ** Math.floor(i / 3));
const BYTE_STEPS = Array.from({ length: 40 }, (_, i) => 2 ** i);

/** Samples by time, then by node. They are kept when the user leaves the view, and when a node fails. */
const samples = new Map<number, Map<string, TrendSample>>();
let marks: readonly TrendMark[] = [];

/** 0, for all samples, until there are some. The last ten seconds are read again, in case a node was late. */
export function samplesWantedAfter(): number {
  return Math.max(10_000, ...samples.keys()) - 10_000;
}

/** Returns a function that adds samples, and draws the charts again. */
export function openCharts(signal: AbortSignal): (trends: Trends) => void {
  const plots = CHARTS.map((spec) => new uPlot(optionsOf(spec), [[]], byId(`${spec.id}-chart`)));
  const resizer = new ResizeObserver(() => {
    for (const plot of plots) plot.setSize({ width: plot.root.parentElement!.clientWidth, height: HEIGHT });
  });
  resizer.observe(byId('charts'));
  signal.addEventListener('abort', () => {
    resizer.disconnect();
    for (const plot of plots) plot.destroy();
  });
  return (trends) => {
    storeTrends(trends);
    const times = [...samples.keys()].sort((a, b) => a - b);
    if (Math.abs(Date.now() - times.at(-1)!) < SETTLED_MS) times.pop();
    for (const [i, spec] of CHARTS.entries()) {
      const columns = Object.keys(spec.series).map((field) => times.map((time) => totalOf(time, field as Field)));
      plots[i]!.setData([times, ...columns]);
      showValues(spec, plots[i]!);
    }
    const items = marks.map(({ time, node, change }) =>
      element(`li.${MARK_LEVELS[change]}`, `${formatClock(time)} ${node} ${change}`),
    );
    show('marks', ...items.slice(-MARKS_LISTED));
  };
}

function storeTrends(trends: Trends): void {
  marks = trends.marks;
  for (const { node, samples: ofNode } of trends.nodes)
    for (const sample of ofNode) samples.set(sample.time, (samples.get(sample.time) ?? new Map()).set(node, sample));
  const newest = Math.max(...samples.keys());
  for (const time of samples.keys()) if (time < newest - SHOWN_MS) samples.delete(time);
}

function totalOf(time: number, field: Field): number | null {
  const values = [...samples.get(time)!.values()].flatMap((sample) => sample[field] ?? []);
  if (values.length === 0) return null;
  return field === 'delayMs' ? Math.max(...values) : values.reduce((sum, value) => sum + value);
}

/** The values under the pointer, or else the newest. */
function showValues({ id, series, format }: ChartSpec, { data, cursor }: uPlot): void {
  const index = cursor.idx ?? data[0].length - 1;
  const values = Object.values(series).map((label, i) => {
    const value = data[i + 1]?.[index];
    return element(`span.series-${i}`, element('b', typeof value === 'number' ? format(value) : '–'), ` ${label}`);
  });
  show(`${id}-values`, ...values);
}

function optionsOf(spec: ChartSpec): uPlot.Options {
  const axis = { stroke: () => colourOf('quiet'), font: '11px system-ui, sans-serif', ticks: { show: false } };
  const series = Object.keys(spec.series).map((_, i) => {
    return { stroke: () => colourOf(SERIES_COLOURS[i]!), width: 1.5, spanGaps: true, points: { show: false } };
  });
  const timeRange = (): uPlot.Range.MinMax => {
    const end = samples.size === 0 ? Date.now() : Math.max(...samples.keys(), marks.at(-1)?.time ?? 0);
    // a cluster that has just started would otherwise fill only the right edge
    return [Math.min(end - 60_000, ...samples.keys()), end];
  };
  return {
    width: 200,
    height: HEIGHT,
    ms: 1,
    padding: [8, 6, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, sync: { key: 'all' }, points: { show: false } },
    scales: { x: { range: timeRange }, y: { range: (_, __, max) => [0, Math.max(2, max * 1.15)] } },
    series: [{}, ...series],
    axes: [
      {
        ...axis,
        size: 22,
        incrs: [60_000, 120_000],
        space: 40,
        grid: { show: false },
        values: (_, times) => times.map((time) => formatClock(time).slice(0, 5)),
      },
      {
        ...axis,
        size: 56,
        incrs: spec.id === 'memory' ? BYTE_STEPS : COUNT_STEPS,
        space: 24,
        grid: { stroke: () => colourOf('line'), width: 1 },
        values: (_, values) => values.map(spec.format),
      },
    ],
    hooks: { draw: [drawMarks], setCursor: [(plot) => showValues(spec, plot)] },
  };
}

function drawMarks(plot: uPlot): void {
  const { ctx, bbox } = plot;
  ctx.save();
  ctx.lineWidth = 1.5 * uPlot.pxRatio;
  ctx.setLineDash([3 * uPlot.pxRatio, 3 * uPlot.pxRatio]);
  for (const { time, change } of marks) {
    const x = plot.valToPos(time, 'x', true);
    if (x < bbox.left) continue;
    ctx.strokeStyle = colourOf(MARK_LEVELS[change]);
    ctx.stroke(new Path2D(`M${x} ${bbox.top}v${bbox.height}`));
  }
  ctx.restore();
}

/** A canvas cannot read a variable whose value depends on the theme, so an element has to resolve it. */
function colourOf(variable: string): string {
  const probe = byId('colour-probe');
  probe.style.color = `var(--${variable})`;
  return getComputedStyle(probe).color;
}
