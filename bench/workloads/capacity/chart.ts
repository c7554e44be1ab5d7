/** The chart of capacity. A system that keeps no messages has a panel of its own, where it does not flatten the other lines. */
import { renderSvg } from '../../harness/chart.js';
import { CORE_SHARE } from './capacity.js';
import { MACHINES } from './splits.js';

interface Line {
  readonly name: string;
  readonly title: string;
  readonly keepsMessages: boolean;
  /** For each of `MACHINES`; NaN where it was not measured. */
  readonly rates: readonly number[];
  /** The last rate, as text. */
  readonly label: string;
}

const HEIGHT = 440;
const GREY = '#64748b';
const COLOURS: Readonly<Record<string, string>> = {
  halod: '#0f766e',
  'centrifugo-history': '#b45309',
  'socketio-streams': '#7c3aed',
  'nats-js': '#2563eb',
};
const PANELS = [
  { heading: 'Systems that keep messages', left: 64, width: 300 },
  { heading: 'Beside a system that keeps none', left: 670, width: 165 },
];

function seriesOf({ name, title, rates, label }: Line, panel: number) {
  const color = COLOURS[name] ?? GREY;
  const isOwn = name === 'halod';
  return {
    type: 'line',
    xAxisIndex: panel,
    yAxisIndex: panel,
    data: MACHINES.map((machines, index) => [machines, rates[index]]).filter(([, rate]) => Number.isFinite(rate)),
    color,
    symbol: 'circle',
    symbolSize: 7,
    lineStyle: { width: isOwn ? 3.5 : 2 },
    endLabel: {
      show: true,
      formatter: panel === 0 ? `${label} ${title}` : `${title}\n${label}`,
      color,
      fontSize: 13,
      lineHeight: 15,
      fontWeight: isOwn ? 'bold' : 'normal',
    },
    labelLayout: panel === 0 ? { moveOverlap: 'shiftY' } : undefined,
  };
}

export function drawCapacity(lines: readonly Line[]): string {
  const ticks = { customValues: [...MACHINES] };
  const subtext = `A model: each machine is a process with ${CORE_SHARE} of a core. Redis counts as a machine. Each system has the best split that was tried.`;
  return renderSvg(HEIGHT, {
    title: [
      { text: 'Deliveries a second on 1 to 12 machines', subtext, left: 12, top: 8, textStyle: { fontSize: 17 } },
      ...PANELS.map(({ heading, left }) => ({ text: heading, left: left - 52, top: 70, textStyle: { fontSize: 13 } })),
    ],
    grid: PANELS.map(({ left, width }) => ({ left, width, top: 112, bottom: 52 })),
    xAxis: PANELS.map((_, gridIndex) => ({
      gridIndex,
      max: MACHINES.at(-1),
      type: 'value',
      name: 'Machines',
      nameLocation: 'middle',
      nameGap: 28,
      axisLabel: ticks,
      axisTick: ticks,
      splitLine: { show: false },
    })),
    yAxis: PANELS.map((_, gridIndex) => ({
      gridIndex,
      type: 'value',
      axisLine: { show: false },
      axisTick: { show: false },
    })),
    series: [
      ...lines.filter((line) => line.keepsMessages).map((line) => seriesOf(line, 0)),
      ...lines.filter((line) => !line.keepsMessages || line.name === 'halod').map((line) => seriesOf(line, 1)),
    ],
  });
}
