/** The tables of the capacity model. Each system is shown with its best split of each number of machines. */
import { bestCell, type Cell, type Comparison, cellOf, figuresOf, ratioOf } from '../../comparison.js';
import { provenanceOf } from '../../comparison-provenance.js';
import { table } from '../../harness/report.js';
import { median, printed, printedRuns } from '../../harness/stats.js';
import { SYSTEMS } from '../../peers/registry.js';
import { capacity, rooms } from './capacity.js';
import { drawCapacity } from './chart.js';
import { MACHINES, SPLITS } from './splits.js';

const figure = (cell: Cell | undefined, key: string): number => median(figuresOf(cell, key));

/** Either no server used up its quota, or some did not while the generator or the whole host had hardly any CPU time to spare. */
function isGeneratorLimited(cell: Cell): boolean {
  const isHostFull = figure(cell, 'idleHostCores') < 0.2 || figure(cell, 'generatorCoresMax') > 0.9;
  return figure(cell, 'busiestPercent') < 90 || (isHostFull && figure(cell, 'quotaPercent') < 95);
}

function rateOf(cell: Cell | undefined): string {
  return `${cell && isGeneratorLimited(cell) ? '≥ ' : ''}${printed(figure(cell, 'perSecond'))}`;
}

/** Divides rates of the same round, because the host's speed drifts. A failed run leaves the rounds unknown. */
function gainOf(cluster: Cell | undefined, single: Cell | undefined): string {
  if (cluster?.failures.length || single?.failures.length) return '–';
  const base = figuresOf(single, 'perSecond');
  const rates = figuresOf(cluster, 'perSecond').slice(0, base.length);
  return printedRuns(rates.map((rate, round) => rate / base[round]!));
}

/** Whether every split that the manual shows has a result. */
function isComplete(comparison: Comparison): boolean {
  return capacity.variants
    .filter(({ system }) => system !== 'halod-earlier')
    .every(({ name, system }) => cellOf(comparison, capacity, name, system!)?.runs[0] !== undefined);
}

function detailsOf(cell: Cell): (string | number)[] {
  const percents = ['quotaPercent', 'busiestPercent'].map((key) => `${Math.round(figure(cell, key))} %`);
  const rates = printedRuns(figuresOf(cell, 'perSecond'));
  return [
    cell.variant,
    cell.runs.length,
    rates,
    ...percents,
    figure(cell, 'generatorCores'),
    isGeneratorLimited(cell) ? 'yes' : 'no',
  ];
}

/** The rate without quotas, beside the rate that the cost of a delivery under quotas predicts for the same CPU time. */
function checkOf(cell: Cell): number[] {
  const [cores, measured] = [figure(cell, 'freeCores'), figure(cell, 'freePerSecond')];
  const predicted = (cores * 1e6) / figure(cell, 'serverMicros');
  return [cores, predicted, measured, measured / predicted];
}

/** halod, and the systems that keep messages and divide them among shards. */
const SHARDED = ['halod', 'centrifugo-history', 'nats-js'];

/** The manual's table of rooms on the most machines; nothing if that was not measured. */
export function roomsReport(comparison: Comparison): { name: string; text: string; isComplete: boolean }[] {
  const cells = SHARDED.flatMap((name) => bestCell(comparison, rooms, name, MACHINES.at(-1)!) ?? []);
  if (cells[0]?.peer !== 'halod') return [];
  const rows = cells.map((cell) => [
    SYSTEMS.find(({ name }) => name === cell.peer)!.title,
    cell.variant.split(': ')[1] ?? 'all alike',
    `${isGeneratorLimited(cell) ? '≥ ' : ''}${printedRuns(figuresOf(cell, 'perSecond'))}`,
    ratioOf(figuresOf(cells[0], 'perSecond'), figuresOf(cell, 'perSecond')),
  ]);
  const figures = table(['Rooms of 20 on 12 machines', 'Best split', 'Deliveries/s', 'halod ÷ it'], rows);
  const text = `${figures}\n\n${provenanceOf(comparison, cells)}`;
  return [{ name: 'rooms', text, isComplete: cells.length === SHARDED.length }];
}

/** The sections of the report, and the chart as SVG; undefined if nothing was measured. */
export function capacityReport(comparison: Comparison) {
  const systems = Object.keys(SPLITS)
    .map((name) => ({
      ...SYSTEMS.find((system) => system.name === name)!,
      best: MACHINES.map((machines) => bestCell(comparison, capacity, name, machines)),
      all: comparison.cells.filter((cell) => cell.workload === capacity.name && cell.peer === name),
    }))
    .filter(({ best }) => best.some(Boolean));
  if (systems.length === 0) return undefined;
  const sizes = MACHINES.map((machines) => (machines === 1 ? '1 machine' : `${machines} machines`));
  const rates = systems.map(({ title, best }) => {
    const gains = [best[1], best.at(-1)].map((cell) => gainOf(cell, best[0]));
    return [
      title,
      ...best.map(rateOf),
      ...gains,
      best.at(-1) ? (best.at(-1)!.variant.split(': ')[1] ?? 'all alike') : '–',
    ];
  });
  const details = systems.flatMap(({ title, all }) =>
    all.filter(({ runs }) => runs.length > 0).map((cell) => [title, ...detailsOf(cell)]),
  );
  const checks = systems.flatMap(({ title, best }) =>
    best.flatMap((cell, index) =>
      figure(cell, 'freeCores') > 0 ? [[title, MACHINES[index]!, ...checkOf(cell!)]] : [],
    ),
  );
  const lines = systems.map(({ name, title, guarantee, best }) => {
    const rates = best.map((cell) => figure(cell, 'perSecond'));
    return { name, title, keepsMessages: guarantee !== 'at most once', rates, label: rateOf(best.findLast(Boolean)) };
  });
  return {
    isComplete: isComplete(comparison),
    chart: drawCapacity(lines),
    sections: {
      capacity: [
        table(['Deliveries a second', ...sizes, '3 ÷ 1', '12 ÷ 1', 'Best split of 12'], rates),
        provenanceOf(
          comparison,
          systems.flatMap(({ all }) => all),
        ),
      ].join('\n\n'),
      splits: table(
        [
          'System',
          'Split',
          'Runs',
          'Deliveries/s',
          'Quotas used',
          'Busiest process',
          'Generator cores',
          'Limited by generator',
        ],
        details,
      ),
      model: table(['System', 'Processes', 'Cores used', 'Predicted/s', 'Measured/s', 'Measured ÷ predicted'], checks),
    },
  };
}
