/** The seeds that `halod start --workers` gives to its workers. */
import test from 'ava';
import { firstWorkerUrl } from '../../lib/cli/start/workers.js';

const FIRST_WORKERS: Readonly<Record<string, string>> = {
  'nodes.internal': 'http://nodes.internal:7401',
  'nodes.internal:8000': 'http://nodes.internal:8001',
  'nodes.internal:80': 'http://nodes.internal:81',
  '10.0.0.5': 'http://10.0.0.5:7401',
  'fd00::5': 'http://[fd00::5]:7401',
  '[fd00::5]': 'http://[fd00::5]:7401',
  '[fd00::5]:8000': 'http://[fd00::5]:8001',
  'http://nodes.internal': 'http://nodes.internal:81',
  'https://nodes.internal': 'https://nodes.internal:444',
  'http://nodes.internal:8000/': 'http://nodes.internal:8001',
  'http://nodes.internal:8000/halod': 'http://nodes.internal:8001/halod',
};

test('every form of a seed leads to the first worker of its group', (t) => {
  for (const [seed, url] of Object.entries(FIRST_WORKERS)) t.is(firstWorkerUrl(seed, false), url, seed);
});

test('with TLS, the first worker is dialled over https unless the seed has a scheme', (t) => {
  t.is(firstWorkerUrl('nodes.internal', true), 'https://nodes.internal:7401');
  t.is(firstWorkerUrl('http://nodes.internal:7400', true), 'http://nodes.internal:7401');
});
