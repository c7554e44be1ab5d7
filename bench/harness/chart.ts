/** Draws a chart from plain data as SVG, without a browser. */
import * as echarts from 'echarts';
import { printed } from './stats.js';

export interface Chart {
  readonly title: string;
  readonly subtitle?: string;
  /** Bars are horizontal, so that names of any length fit. */
  readonly type: 'bars' | 'lines';
  /** Names of the bars or points, in order. Without categories, the points of a line are pairs of numbers. */
  readonly categories?: readonly string[];
  readonly categoryName?: string;
  readonly valueName?: string;
  readonly series: readonly Series[];
}

export interface Series {
  readonly name: string;
  readonly data: readonly (number | null | readonly [x: number, y: number])[];
}

const WIDTH = 920;
const COLOURS = ['#0f766e', '#b45309', '#2563eb', '#7c3aed', '#db2777', '#64748b', '#65a30d', '#0891b2'];

export function drawChart(chart: Chart): string {
  const { title, subtitle = '', type, categories, series } = chart;
  const isBars = type === 'bars';
  // 16 px for each bar, 10 px between categories, and 130 px for title, axis and legend
  const height = isBars ? 130 + (categories?.length ?? 0) * (10 + 16 * series.length) : 400;
  const valueAxis = { type: 'value', name: chart.valueName ?? '' };
  const scale = categories === undefined ? { type: 'value' } : { type: 'category', data: categories };
  const categoryAxis = { ...scale, name: chart.categoryName ?? '' };
  const nameInMiddle = { nameLocation: 'middle', nameGap: 28 };
  return renderSvg(height, {
    color: COLOURS,
    title: { text: title, subtext: subtitle, left: 12, top: 6, textStyle: { fontSize: 15 } },
    legend: { show: series.length > 1, bottom: 4 },
    grid: { left: 24, right: 60, top: 70, bottom: 50, containLabel: true },
    xAxis: { ...(isBars ? valueAxis : categoryAxis), ...nameInMiddle },
    yAxis: isBars ? { ...categoryAxis, inverse: true } : valueAxis,
    series: series.map(({ name, data }) => ({
      type: isBars ? 'bar' : 'line',
      name,
      data,
      showSymbol: categories !== undefined,
      label: { show: isBars, position: 'right', formatter: ({ value }: { value: number }) => printed(value) },
    })),
  });
}

export function renderSvg(height: number, option: echarts.EChartsCoreOption): string {
  const drawing = echarts.init(null, null, { renderer: 'svg', ssr: true, width: WIDTH, height });
  drawing.setOption({ animation: false, backgroundColor: '#ffffff', ...option });
  const svg = drawing.renderToSVGString();
  drawing.dispose();
  // Style names contain the number of charts drawn so far. It is removed, so that the same data always gives the same file.
  return svg.replaceAll(/\bzr\d+-/g, 'zr-');
}
