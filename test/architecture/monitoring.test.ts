/** The dashboard and the alert rules in `examples` agree with the table of metrics in docs/metrics.md. */
import { readFile } from 'node:fs/promises';
import test from 'ava';
import { dashboard, readMetrics } from '../../examples/deploy/monitoring/generate.js';
import { METRIC_NAMES } from '../../lib/node/http/metrics.js';

const HINT = 'generate the file again: npm run docs';
const metrics = readMetrics(await readFile('docs/metrics.md', 'utf8'));

test('the table describes every metric, and the dashboard has a panel for each', async (t) => {
  t.deepEqual(metrics.map(({ name }) => name).sort(), [...METRIC_NAMES].sort());
  t.is(await readFile('examples/deploy/monitoring/dashboard.json', 'utf8'), dashboard(metrics), HINT);
});

test('the alert rules use existing metrics, and each says what to do', async (t) => {
  const rules = await readFile('examples/deploy/monitoring/alerts.yaml', 'utf8');
  for (const name of rules.match(/halod_\w+/g)!) t.true(METRIC_NAMES.includes(name), name);
  for (const rule of rules.split('- alert: ').slice(1)) t.regex(rule, /summary: .+\n +description: /);
});
