/** The slot table's figures as a page: first the goals with what was measured, then the tables. */
import { DEFAULTS } from '../../lib/config/options.js';
import { type Figure, figureTable } from '../harness/figures.js';
import { type Report, type ResultFiles, table } from '../harness/report.js';
import { HALOD } from './algorithms.js';
import { NODE_COUNTS, type Size, SLOT_COUNTS, type TableResults } from './results.js';
import { CHANGES } from './timing.js';

/** Slots that a join may move ÷ the least possible, by number of nodes. */
const JOIN_GOALS = { upTo8: 1.05, upTo32: 1.15 } as const;

/** The worst of these values must be at most `goalMax`. */
function goal(name: string, goalMax: number, values: readonly number[]): Figure {
  return { name, value: Math.max(...values), goalMax };
}

export function goalsOf({ moves, churn, timing }: TableResults): Figure[] {
  const movesOfHalod = (nodesMax: number) =>
    moves.filter(({ algorithm, nodes }) => algorithm === HALOD.name && nodes <= nodesMax);
  // perfect balance costs about √slots extra moves
  const extraMoves = (nodesMax: number) =>
    movesOfHalod(nodesMax).flatMap(({ join, leave, slots }) =>
      [join, leave].map(({ superfluous }) => superfluous / Math.sqrt(slots)),
    );
  const joinRatios = (nodesMax: number) =>
    movesOfHalod(nodesMax).flatMap(({ join, slots }) => (slots === DEFAULTS.slots ? [join.timesMinimum] : []));
  const timesMs = (slots: number, nodes: number) =>
    timing
      .filter((row) => row.slots === slots && row.nodes === nodes)
      .flatMap((row) => CHANGES.map((name) => row[name]));
  const churned = churn.filter(
    (row) => row.algorithm === HALOD.name && row.nodes === 10 && row.slots === DEFAULTS.slots,
  );
  const defaultSlots = `${grouped(DEFAULTS.slots)} slots`;
  return [
    goal('moves between nodes that stay, in units of √slots, up to 8 nodes', 0.45, extraMoves(8)),
    goal('moves between nodes that stay, in units of √slots, up to 32 nodes', 0.75, extraMoves(32)),
    goal(`slots moved by a join ÷ least possible, up to 8 nodes, ${defaultSlots}`, JOIN_GOALS.upTo8, joinRatios(8)),
    goal(`slots moved by a join ÷ least possible, up to 32 nodes, ${defaultSlots}`, JOIN_GOALS.upTo32, joinRatios(32)),
    goal(
      `slots moved by churn with 70 % restarts ÷ least possible, 10 nodes, ${defaultSlots}`,
      1.02,
      churned.map(({ timesMinimum }) => timesMinimum),
    ),
    goal('ms to compute the next table, 1,024 slots × 100 nodes', 3, timesMs(1_024, 100)),
    goal('ms to compute the next table, 16,384 slots × 1,000 nodes', 60, timesMs(16_384, 1_000)),
  ];
}

function grouped(value: number): string {
  return value.toLocaleString('en-US');
}

/** A line for each algorithm and number of slots, a column for each number of nodes. */
function tableByNodes<Row extends Size & { readonly algorithm: string }>(
  rows: readonly Row[],
  cell: (row: Row) => string,
) {
  const lines = new Map<string, string[]>();
  for (const row of rows) {
    const name = `${row.algorithm}, ${grouped(row.slots)} slots`;
    lines.set(name, [...(lines.get(name) ?? []), cell(row)]);
  }
  return table(
    ['nodes', ...NODE_COUNTS.map(String)],
    [...lines].map(([name, cells]) => [name, ...cells]),
  );
}

export function tableReport(results: TableResults, files: ResultFiles): Report {
  const churn = results.churn.map((row) => [
    row.algorithm,
    `${grouped(row.slots)} × ${row.nodes}`,
    row.timesMinimum.toFixed(3),
    row.maxToMean.toFixed(3),
  ]);
  const timing = results.timing.map((row) => [
    `${grouped(row.slots)} × ${grouped(row.nodes)}`,
    ...CHANGES.map((change) => row[change]),
    row.cold,
  ]);
  const page = `# The slot table, measured

${results.origin}.
Times are CPU time; everything else is exact and repeatable, drawn from fixed seeds. \`test/core/cluster/table\` proves what always
holds: the loads of equal nodes differ by one slot at most, a crash moves only the slots of the dead node, each to its first copy,
and its return restores the table.

${figureTable(goalsOf(results))}

## Slots that a join moves, as a multiple of the least possible

The newcomer's share must move. Perfect balance costs about √slots more moves, whatever the algorithm. With more slots, these are
a smaller part of all moves. Rendezvous, ring and jump hash stay near 1 because they do not balance.

${files.chartLink('joins')}

${tableByNodes(results.moves, ({ join }) => join.timesMinimum.toFixed(3))}

## Moves between nodes that stay

Mean in units of √slots, at a join and at a planned leave. With N nodes, an algorithm that balances perfectly cannot stay much
below 0.2·(N−1)/(N+1). Jump hash numbers its nodes: when one in the middle leaves, the last one takes its number, and so gives
up its own slots.

${tableByNodes(results.moves, ({ slots, join, leave }) => [join, leave].map(({ superfluous }) => (superfluous / Math.sqrt(slots)).toFixed(2)).join(', '))}

## Balance: the fullest node ÷ the mean

Mean over random sets of nodes. In brackets: the most slots of a node − the fewest, in the worst set.

${files.chartLink('balance')}

${tableByNodes(results.balance, (row) => `${row.maxToMean.toFixed(3)} (${row.spreadMax})`)}

## Churn

70 % of the events are restarts (a crash, then the return), 15 % new nodes, 15 % planned leaves. The minimum is the share of the
node that comes or goes. An algorithm that does not balance can be slightly below it.

${table(['', 'slots × nodes', 'moved ÷ minimum', 'fullest node ÷ mean'], churn)}

## Time

Milliseconds to compute the next table: medians with the cache that a node keeps, and the shortest of three runs without it.

${table(['slots × nodes', ...CHANGES, 'without cache'], timing)}
`;
  const byNodes = { type: 'lines', categories: NODE_COUNTS.map(String), categoryName: 'nodes' } as const;
  const joins = SLOT_COUNTS.map((slots) => {
    const rows = results.moves.filter((row) => row.algorithm === HALOD.name && row.slots === slots);
    return { name: `${grouped(slots)} slots`, data: rows.map(({ join }) => Math.min(2, join.timesMinimum)) };
  });
  const joinGoals = NODE_COUNTS.map((nodes) =>
    nodes <= 8 ? JOIN_GOALS.upTo8 : nodes <= 32 ? JOIN_GOALS.upTo32 : null,
  );
  const algorithms = [...new Set(results.balance.map(({ algorithm }) => algorithm))];
  const balance = algorithms.map((name) => {
    const rows = results.balance.filter((row) => row.algorithm === name && row.slots === DEFAULTS.slots);
    return { name, data: rows.map(({ maxToMean }) => maxToMean) };
  });
  return {
    page,
    charts: {
      joins: {
        ...byNodes,
        title: 'A join moves little more than it must',
        subtitle: 'moved slots ÷ the newcomer’s share, cut off at 2',
        series: [...joins, { name: 'goal', data: joinGoals, isDashed: true }],
      },
      balance: {
        ...byNodes,
        title: 'The fullest node',
        subtitle: `its slots ÷ the mean, ${grouped(DEFAULTS.slots)} slots`,
        series: balance,
      },
    },
  };
}
