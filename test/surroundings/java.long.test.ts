/** Java's default HTTP client offers HTTP/2 with an `Upgrade` header, and sends the body after the head. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { ROOT } from '../architecture/sources.js';
import { findProgram, testsThatNeed } from '../needs.js';
import { within } from '../node/running.js';
import { API_KEY, run } from './app.js';

const javaTest = testsThatNeed(findProgram('javac'), 'install a JDK');

/** Prints the URLs of a node with its own port, of an embedded node, and of the app around that. The app repeats the body. */
const SERVERS = `
  import { createServer } from 'node:http';
  import { createNode } from 'halod';
  const server = createServer((request, response) => request.pipe(response)).listen(0, '127.0.0.1');
  const nodes = await Promise.all([{ server }, { port: 0 }].map((where) => createNode({ ...where, apiKey: '${API_KEY}' })));
  console.log(nodes.map(({ url }) => url + '/v1/publish').join(' '), new URL('/form', nodes[0].url).href);`;

javaTest("Java publishes to standalone and embedded nodes, and posts to the app's route", async (t) => {
  const child = spawn(process.execPath, ['--input-type=module', '--eval', SERVERS], { cwd: ROOT });
  t.teardown(() => child.kill('SIGKILL'));
  const urls = String(await within(once(child.stdout, 'data'), 'the URLs', 120_000))
    .trim()
    .split(' ');
  const body = '{"channel":"news","data":1}';
  // the second round uses the connections of the first
  const printed = await run(ROOT, 'java', 'test/surroundings/Publish.java', API_KEY, body, ...urls, ...urls);
  const answers = printed.split('\n');
  t.is(answers.length, 2 * urls.length, printed);
  for (const answer of answers) t.regex(answer, /^200 {.*"channel":"news"/);
});
