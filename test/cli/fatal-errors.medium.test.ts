/** The last line in the JSON log of a node that fails. */
import test from 'ava';
import { startNode } from '../node/running.js';
import { run } from './running.js';

test('a fatal error has an event and a time, and also goes to stderr', async (t) => {
  const { port } = new URL((await startNode(t)).url);
  const failures = {
    'port-taken': await run(['dev', '--port', port], { environment: { HALOD_JSON: 'true' } }),
    'bad-option': await run(['--json', '--port', 'none']),
    'bad-usage': await run(['cluster', 'none', '--json']),
  };
  for (const [code, ended] of Object.entries(failures)) {
    const line = JSON.parse(ended.stdout);
    t.like(line, { event: 'error', error: { code } });
    t.is(new Date(line.time).toISOString(), line.time);
    t.true(ended.stderr.includes(line.error.message));
    t.is(ended.code, 2);
  }
});
