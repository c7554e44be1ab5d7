/** How the console and `halod top` compute rates from the metrics. */
import test from 'ava';
import { RateMeter } from '../../lib/cli/rates.js';

/** `halod_published_totality` must not count as `halod_published_total`. */
const METRICS = `# HELP halod_published_total messages
# TYPE halod_published_total counter
halod_published_total{way="http"} 40
halod_published_total{way="ws"} 2
halod_published_totality 7
halod_delivered_total 1.5e3
`;

test('a rate needs two readings, sums a counter over its labels, and takes a missing counter for 0', (t) => {
  const meter = new RateMeter();
  t.is(meter.update('', 1_000), undefined);
  t.deepEqual(meter.update(METRICS, 3_000), { published: 21, delivered: 750 });
});

test('a restart of the node gives no negative rate', (t) => {
  const meter = new RateMeter();
  meter.update(METRICS, 0);
  t.deepEqual(meter.update('halod_delivered_total 5', 1_000), { published: 0, delivered: 0 });
  t.deepEqual(meter.update('halod_delivered_total 8', 2_000), { published: 0, delivered: 3 });
});
