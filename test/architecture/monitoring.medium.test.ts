/** The dashboard and the alert rules in `examples` agree with docs/metrics.md and docs/monitoring.md. */
import { readFile } from 'node:fs/promises';
import test from 'ava';
import { dashboard, readMetrics } from '../../examples/deploy/monitoring/generate.js';
import { METRIC_NAMES } from '../../lib/node/entrances/routes/metrics.js';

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

test('the runbook has a section for each alert and no other, with its severity and what to do', async (t) => {
  const rules = await readFile('examples/deploy/monitoring/alerts.yaml', 'utf8');
  const runbook = await readFile('docs/monitoring.md', 'utf8');
  const alerts = rules.matchAll(/- alert: (\w+).*?severity: (\w+)/gs);
  // a heading, a paragraph that begins with the severity, and at least one more paragraph
  const sections = runbook.matchAll(/^### (\w+)\n\n\*\*(\w+)\.\*\* .+\n\n[^#\n]/gm);
  const expected = Array.from(alerts, ([, name, severity]) => `${name} ${severity}`);
  t.is(expected.length, rules.match(/- alert: /g)!.length);
  t.deepEqual(
    Array.from(sections, ([, name, severity]) => `${name} ${severity!.toLowerCase()}`).sort(),
    expected.sort(),
  );
});
