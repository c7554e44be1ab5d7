/** The `halod` command, run as a process. */

import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { freePort } from '../../bench/harness/servers.js';
import { TIMEOUTS } from '../../lib/base/timeouts.js';
import { REQUEST_TIMEOUT_MS } from '../../lib/cli/request.js';
import { createNode } from '../../lib/index.js';
import { until } from '../node/running.js';
import { run, start } from './running.js';

const COMMANDS = [
  ...['start', 'cluster', 'publish', 'subscribe', 'status', 'locate', 'plan', 'drain', 'token', 'top'],
  ...['disconnect', 'kick', 'revoke', 'delete', 'trace', 'backup', 'restore'],
];

test('help names every command and exits with 0', async (t) => {
  const { code, stdout } = await run(['--help']);
  t.is(code, 0);
  for (const command of COMMANDS) t.regex(stdout, new RegExp(`^  ${command} `, 'm'));
});

test('every command has help', async (t) => {
  for (const command of COMMANDS) {
    const { code, stdout } = await run([command, '--help']);
    t.is(code, 0, command);
    t.regex(stdout, new RegExp(`^Usage: halod ${command}`));
  }
});

test('help does not load the packages for sockets, tokens, metrics and MessagePack', async (t) => {
  const { stderr } = await run(['start', '--help'], { environment: { NODE_DEBUG: 'esm' } });
  t.true(stderr.includes('node_modules/commander/'), 'the log names the loaded modules');
  for (const name of ['node_modules/ws/', 'node_modules/jose/', 'bundled/metrics-', 'node_modules/msgpackr/']) {
    t.false(stderr.includes(name), name);
  }
});

test('wrong usage exits with 2 and suggests what was meant', async (t) => {
  const unknownCommand = await run(['strat']);
  t.is(unknownCommand.code, 2);
  t.regex(unknownCommand.stderr, /did you mean start\?/);
  const unknownOption = await run(['start', '--prot', '1']);
  t.is(unknownOption.code, 2);
  t.regex(unknownOption.stderr, /Did you mean --port\?/);
  const badValue = await run(['start', '--port', 'http']);
  t.is(badValue.code, 2);
  t.regex(badValue.stderr, /--port: "http" is not a whole number/);
  const badAddress = await run(['status', '--node', 'foo://x']);
  t.is(badAddress.code, 2);
  t.regex(badAddress.stderr, /foo:\/\/x/);
  const badVariable = await run(['start'], { environment: { HALOD_PROT: '1' } });
  t.is(badVariable.code, 2);
  t.regex(badVariable.stderr, /did you mean HALOD_PORT\?/);
  for (const args of [
    ['publish'],
    ['publish', '', 'x'],
    ['locate', 'a\u0007b'],
    ['plan'],
    ['revoke'],
    ['kick', 'bob'],
    ['cluster', '99'],
    ['token', '--user', 'a'],
    ['plan', '--add', '100000'],
    ['start', '--seed', 'a b'],
    ['start', '--seed', 'http://'],
  ]) {
    t.is((await run(args)).code, 2, args.join(' '));
  }
});

test('an invalid value is reported with the name of its option, with exit code 2', async (t) => {
  const thisFile = fileURLToPath(import.meta.url);
  const wrong: readonly [option: string, ...args: string[]][] = [
    ['--token-jwks', 'start', '--port', '0', '--token-jwks', '/no/such/file'],
    ['--key-file', 'start', '--port', '0', '--key-file', thisFile],
    ['--data', 'start', '--port', '0', '--data', thisFile],
    ['--assets', 'start', '--port', '0', '--assets', '/no/such/directory'],
    ['--id', 'publish', 'a', '1', '--id='],
    ['--after', 'subscribe', 'a', '--after', 'bogus'],
  ];
  for (const [option, ...args] of wrong) {
    const { code, stderr } = await run(args);
    t.is(code, 2, args.join(' '));
    t.true(stderr.startsWith(`error ${option}`), stderr);
  }
});

test('an unknown command is named, and not the options that belong to the one that was meant', async (t) => {
  for (const [line, message] of [
    ['stauts --node URL', /unknown command stauts; did you mean status\?/],
    ['--node URL stauts', /did you mean status\?/],
    ['--node URL status', /the command comes before its options/],
    ['history room --node URL', /did you mean subscribe/],
    ['everything --node URL', /the commands are dev, start, /],
    ['--prot 1', /unknown option '--prot'/],
  ] as const) {
    const { code, stderr } = await run(line.split(' '));
    t.is(code, 2);
    t.regex(stderr, message);
  }
});

test('the help of an option has its default and its bounds', async (t) => {
  t.regex(
    (await run(['start', '--help'])).stdout.replace(/\s+/g, ' '),
    /--client-channels [^[]* \(128\) \[1 to 1000\]/,
  );
});

test('help for an unknown command suggests a similar one, with exit code 2', async (t) => {
  const { code, stderr } = await run(['help', 'strat']);
  t.is(code, 2);
  t.regex(stderr, /did you mean start\?/);
  t.regex((await run(['help', 'plan'])).stdout, /^Usage: halod plan/);
});

test('with --json an error is one JSON object on stdout', async (t) => {
  const { code, stdout } = await run(['start', '--port', 'http', '--json']);
  t.is(code, 2);
  t.like(JSON.parse(stdout), { error: { code: 'bad-option', retry: false } });
});

test('a command fails with exit code 1 if the node does not answer', async (t) => {
  const url = `http://127.0.0.1:${await freePort()}`;
  const { code, stdout } = await run(['status', '--node', url, '--json']);
  t.is(code, 1);
  t.like(JSON.parse(stdout), { error: { code: 'unreachable' } });
});

test('subscribe says on stderr that no node answers, even with --json', async (t) => {
  const url = `http://127.0.0.1:${await freePort()}`;
  const reader = start(['subscribe', 'room', '--node', url, '--json']);
  await reader.logged(/connecting: no connection/);
  reader.kill('SIGINT');
  t.is((await reader.ended).stdout, '');
});

test('commands accept a token or an API key, and use the first secret of a file that has several', async (t) => {
  const secrets = ['the new secret of the cluster', 'the old secret of the cluster'];
  const node = await createNode({ port: 0, tokenSecret: secrets, apiKey: secrets });
  t.teardown(() => node.close());
  const directory = await mkdtemp(join(tmpdir(), 'halod-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const file = join(directory, 'secrets');
  await writeFile(file, `${secrets.join('\n')}\n`);
  const made = await run(['token', '--user', 'alice', '--pub', 'room', '--token-secret-file', file]);
  const token = made.stdout.trim();
  t.is((await run(['status', '--node', node.url])).code, 1);
  t.is((await run(['status', '--node', node.url, '--token', token])).code, 0);
  for (const environment of [{ HALOD_TOKEN: token }, { HALOD_API_KEY_FILE: file }])
    t.is((await run(['publish', 'room', '1', '--node', node.url], { environment })).code, 0);
  const drained = await run(['drain', '--node', node.url, '--api-key-file', file]);
  t.is(drained.code, 0);
  t.regex(drained.stderr, /no other node serves.*only --data keeps its history/);
});

test('disconnect, kick and revoke say on how many nodes they took effect', async (t) => {
  const node = await createNode({ port: 0 });
  t.teardown(() => node.close());
  for (const [args, shown] of [
    [['disconnect', 'bob'], 'bob is disconnected on 1 node'],
    [['kick', 'bob', 'room', '--for', '10m'], 'bob was kicked from room on 1 node'],
    [['revoke', '--user', 'bob'], 'the tokens are revoked on 1 node'],
    [['revoke', '--id', 'jti-1'], 'the tokens are revoked on 1 node'],
  ] as const) {
    const { code, stdout } = await run([...args, '--node', node.url]);
    t.is(code, 0);
    t.is(stdout.trim(), shown);
  }
  const kinds = node.core.revocations.all.map(({ kind, subject }) => `${kind} ${subject}`);
  t.deepEqual(kinds, ['disconnect bob', 'kick bob', 'user bob', 'token jti-1']);
});

test('start --json prints the ready event first, and exits with 0 after SIGTERM', async (t) => {
  const node = start(['start', '--port', '0', '--json']);
  const ready = JSON.parse(await node.line(() => true));
  t.like(ready, { event: 'ready', cluster: 'default' });
  t.regex(ready.url, /^http:\/\/127\.0\.0\.1:\d+$/);
  t.true((await fetch(`${ready.url}/livez`)).ok);
  node.kill('SIGTERM');
  t.is((await node.ended).code, 0);
});

test('a port that is taken is reported, with exit code 2', async (t) => {
  const node = await createNode({ port: 0 });
  const { port } = new URL(node.url);
  const { code, stderr } = await run(['dev', '--port', port]);
  t.is(code, 2);
  t.regex(stderr, new RegExp(`${port} is already in use; choose another port \\(port-taken\\)`));
  await node.close();
});

// serial, because a node that is too slow to reach its seed within 3 s starts its own cluster and only warns
test.serial('a node whose seed refuses it says why, and exits with 2', async (t) => {
  const withSecret = await createNode({ port: 0, clusterSecret: 'the right one' });
  const startArgs = ['start', '--port', '0', '--json', '--seed'];
  const refused = await run([...startArgs, withSecret.url, '--cluster-secret', 'the wrong one']);
  t.is(refused.code, 2);
  t.like(JSON.parse(refused.stdout), { error: { code: 'wrong-secret' } });
  await withSecret.close();
  const withoutSecret = await createNode({ port: 0 });
  for (const [flag, value, shown] of [
    ['--cluster', 'another', '"another"'],
    ['--slots', '64', '64'],
    ['--copies', '2', '2'],
  ] as const) {
    const { code, stdout } = await run([...startArgs, withoutSecret.url, flag, value]);
    t.is(code, 2);
    const { error } = JSON.parse(stdout);
    t.is(error.code, 'wrong-cluster');
    t.true(error.message.includes(flag), error.message);
    t.true(error.message.includes(`is ${shown} here`), error.message);
  }
  await withoutSecret.close();
});

test.serial('a copied node key raises an alarm on stderr even without HALOD_LOG, and stdout stays JSON', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'halod-'));
  t.teardown(() => rm(directory, { recursive: true }));
  const keyFile = join(directory, 'node.key');
  const first = start(['start', '--port', '0', '--json', '--key-file', keyFile]);
  const { url } = JSON.parse(await first.line((line) => line.includes('"ready"')));
  const second = start(['start', '--port', '0', '--json', '--key-file', keyFile, '--seed', new URL(url).host]);
  t.teardown(() => second.kill('SIGKILL'));
  t.teardown(() => first.kill('SIGKILL'));
  const copy = await second.ended;
  t.is(copy.code, 1);
  t.regex(copy.stderr, /stop the copy.*superseded/);
  await first.line((line) => line.includes('ALARM'));
  first.kill('SIGTERM');
  const { code, stdout, stderr } = await first.ended;
  t.is(code, 0);
  t.regex(stderr, /ALARM: .*another process/);
  const events = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  t.true(events.some(({ event, message }) => event === 'warning' && /^ALARM: /.test(message)));
});

test.serial('the command to add a node has the options that all nodes must share', async (t) => {
  const node = start(['start', '--port', '0', '--copies', '1', '--cluster', 'shop']);
  const line = await node.line((text) => text.includes('add one'));
  node.kill('SIGTERM');
  await node.ended;
  t.regex(line, /--seed \S+ --cluster shop --copies 1 --acks 1$/);
});

test.serial('a node with tokens but no API key says which calls need one', async (t) => {
  const node = start(['start', '--port', '0', '--token-secret', 'a secret of more than thirty-two bytes']);
  await node.line((line) => line.includes('serves'));
  node.kill('SIGTERM');
  const { code, stderr } = await node.ended;
  t.is(code, 0);
  t.regex(stderr, /need an API key/);
});

test('a node that starts alone reports that it serves, then warns that its seed does not answer', async (t) => {
  const url = `http://127.0.0.1:${await freePort()}`;
  const node = start(['start', '--port', '0', '--seed', url, '--bootstrap', '--json']);
  t.regex(await node.line(() => true), /"event":"ready".*"cluster":"default"/);
  t.regex(await node.line((line) => line.includes('"warning"')), /nobody listens there|refused/);
  node.kill('SIGTERM');
  await node.ended;
});

test('publish --end ends the channel after the last line of its input, and subscribe stops there', async (t) => {
  const node = await createNode({ port: 0 });
  t.teardown(() => node.close({ drain: false }));
  const at = ['--node', node.url];
  const reader = start(['subscribe', 'job:7', '--after', 'start', ...at]);
  t.is((await run(['publish', 'job:7', '-', '--text', '--end', ...at], { input: 'one\ntwo\n' })).code, 0);
  const { code, stdout } = await reader.ended;
  t.is(code, 0);
  t.deepEqual(
    stdout
      .trim()
      .split('\n')
      .map((line) => line.split(' ').at(-1)),
    ['one', 'two'],
  );
  t.is((await run(['publish', 'job:7', 'three', ...at])).code, 1);
});

test('subscribe prints what publish has sent, with the five fields of a message', async (t) => {
  const node = await createNode({ port: 0 });
  const at = ['--node', node.url];
  const published = await run(['publish', 'room:1', '{"text":"hi"}', '--id', 'first', '--json', ...at]);
  t.is(published.code, 0, published.stdout + published.stderr);
  t.like(JSON.parse(published.stdout), { id: 'first', channel: 'room:1', copies: 1 });
  // a retry with the same id is not stored again
  t.is((await run(['publish', 'room:1', '{"text":"hi"}', '--id', 'first', ...at])).code, 0);
  const lines = await run(['publish', 'room:1', '-', ...at], { input: 'plain text\n42\n' });
  t.regex(lines.stdout, /^2 stored$/m);
  const read = await run(['subscribe', 'room:1', '--after', 'start', '--count', '3', '--json', ...at]);
  t.is(read.code, 0);
  const messages = read.stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  t.deepEqual(
    messages.map((message) => message.data),
    [{ text: 'hi' }, 'plain text', 42],
  );
  for (const message of messages) t.deepEqual(Object.keys(message), ['id', 'channel', 'data', 'position', 'time']);
  await node.close();
});

test('control characters in a message do not reach the terminal', async (t) => {
  const node = await createNode({ port: 0 });
  const at = ['--node', node.url];
  await run(['publish', 'room:1', '"\\u001b[2Jboo"', ...at]);
  const { stdout } = await run(['subscribe', 'room:1', '--after', 'start', '--count', '1', ...at]);
  t.regex(stdout, /\\u001b\[2Jboo/);
  t.false(stdout.includes('\u001b'));
  await node.close();
});

test('state prints the value of each key, and long numbers with all their digits', async (t) => {
  const node = await createNode({ port: 0 });
  t.teardown(() => node.close({ drain: false }));
  await run(['publish', 'room', '12345678901234567891', '--key', 'id', '--node', node.url]);
  t.is((await run(['state', 'room', '--node', node.url])).stdout, 'id  12345678901234567891\n');
  t.regex((await run(['state', 'room', '--json', '--node', node.url])).stdout, /"state":\{"id":12345678901234567891\}/);
});

test('publish edits the message of a user with --as, and keeps a value with --if-absent', async (t) => {
  const node = await createNode({ port: 0 });
  t.teardown(() => node.close({ drain: false }));
  const publish = (...rest: string[]) => run(['publish', 'room', ...rest, '--node', node.url]);
  const { id } = await node.publish('room', 'helo', { as: 'ann' });
  await publish('hello', `--replaces=${id}`, '--as', 'ann');
  t.like((await node.history('room')).messages, [{ data: 'hello', user: 'ann' }]);
  t.is((await publish('ann', '--key', 'seat', '--if-absent')).code, 0);
  t.is((await publish('bob', '--key', 'seat', '--if-absent')).code, 1);
  t.is((await node.channelState('room')).get('seat'), 'ann');
});

test.serial('status, locate and plan show the cluster as its nodes see it', async (t) => {
  const first = await createNode({ port: 0, moveRate: 70 });
  const second = await createNode({ port: 0, moveRate: 50, seeds: [first.url] });
  await until(() => first.core.cluster().nodes.filter(({ slots }) => slots > 0).length === 2, 'a table with both');
  const at = ['--node', first.url];
  const status = await run(['status', ...at]);
  t.is(status.code, 0);
  for (const { id, url } of [first, second]) t.true(status.stdout.includes(id) && status.stdout.includes(url));
  const located = JSON.parse((await run(['locate', 'room:1', '--json', ...at])).stdout);
  t.true([first.id, second.id].includes(located.owner.id));
  const plan = JSON.parse((await run(['plan', '--add', '1', '--json', ...at])).stdout);
  // the optimum is a fraction, but nodes own whole slots
  t.true(plan.slotsMoved >= plan.slotsMovedOptimum - 1 && plan.slotsMoved < 1.2 * plan.slotsMovedOptimum);
  t.is(plan.moveRate, 70, 'the plan assumes that a new node has the rate of the node that answers');
  const swap = JSON.parse((await run(['plan', '--add', '2', '--remove', second.id, '--json', ...at])).stdout);
  t.is(swap.after.liveNodes, 3);
  const newWeights = ['plan', '--weight', `${first.id}=2`, '--weight', `${second.id}=3`, '--json'];
  const weighted = JSON.parse((await run([...newWeights, ...at])).stdout);
  t.deepEqual(
    weighted.changes.map((change: { weight: number }) => change.weight),
    [2, 3],
  );
  t.is((await run([...newWeights, '--remove', first.id, ...at])).code, 2, 'one change per node');
  t.is((await run(['plan', '--remove', first.id, '--remove', second.id, ...at])).code, 2, 'one node must stay');
  const removed = await run(['plan', '--remove', second.url, ...at]);
  t.is(removed.code, 0, removed.stderr);
  t.is((await run(['plan', '--remove', 'nobody:1', ...at])).code, 2);
  await second.close();
  await first.close();
});

test.serial('drain makes a node leave, and waits until it has left', async (t) => {
  const first = await createNode({ port: 0 });
  const second = start(['start', '--port', '0', '--seed', first.url, '--json']);
  const { id, url } = JSON.parse(await second.line((line) => line.includes('"ready"')));
  const drained = await run(['drain', '--node', url, '--json']);
  t.is(drained.code, 0, drained.stderr);
  t.like(JSON.parse(drained.stdout), { event: 'left', id });
  t.is((await second.ended).code, 0);
  await first.close();
});

test('drain reports that a node has left, even if it has already restarted', async (t) => {
  let generation = 1;
  const server = createServer((request, response) => {
    if (request.url === '/v1/drain') generation++;
    const nodes = [{ id: 'a', generation, url: 'http://a', state: 'alive', slots: 1, connections: 0 }];
    response.end(JSON.stringify(request.url === '/v1/drain' ? { draining: true, id: 'a' } : { self: 'b', nodes }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close());
  const { port } = server.address() as AddressInfo;
  const { code, stdout } = await run(['drain', '--node', `127.0.0.1:${port}`, '--json']);
  t.is(code, 0);
  t.like(JSON.parse(stdout), { event: 'left', id: 'a' });
});

test.serial('if one node of a cluster cannot start, the command ends with its exit code', async (t) => {
  const first = await createNode({ port: 0 });
  // the second node would get the next port, which is taken
  const port = Number(new URL(first.url).port) - 1;
  const { code, stderr } = await run(['cluster', '2', '--port', `${port}`, '--slots', '64']);
  t.is(code, 2);
  t.regex(stderr, /port-taken/);
  await first.close();
});

test('a command waits for an answer for longer than a node retries a publish', (t) => {
  t.true(REQUEST_TIMEOUT_MS > TIMEOUTS.routeMs);
});

test.serial('top prints a line of JSON per refresh, with the rates of each node', async (t) => {
  const node = await createNode({ port: 0 });
  const top = start(['top', '--json', '--interval', '100ms', '--node', node.url]);
  t.deepEqual(JSON.parse(await top.line(() => true)).rates, {}, 'rates need two readings');
  const { rates } = JSON.parse(await top.line((line) => line.includes('"published"')));
  t.deepEqual(Object.keys(rates), [node.url]);
  top.kill('SIGINT');
  t.is((await top.ended).code, 0);
  await node.close();
});

test('a token contains the user, its expiry and the allowed channels', async (t) => {
  const { code, stdout } = await run([
    'token',
    '--user',
    'alice',
    '--token-secret',
    's',
    '--sub',
    'room:*',
    '--pub',
    'room:1',
    '--expires',
    '90s',
  ]);
  t.is(code, 0);
  const claims = JSON.parse(Buffer.from(stdout.split('.')[1]!, 'base64url').toString());
  t.like(claims, { sub: 'alice', channels: { sub: ['room:*'], pub: ['room:1'] } });
  t.is(claims.exp - claims.iat, 90);
});

test('a new node that gets SIGTERM while it joins announces that it leaves', async (t) => {
  const seed = await createNode({ port: 0 });
  t.teardown(() => seed.close({ drain: false }));
  const states: string[] = [];
  seed.on('member', ({ id, state }) => {
    if (id !== seed.id) states.push(state);
  });
  const joiner = start(['start', '--port', '0', '--seed', seed.url], { environment: { HALOD_LOG: 'member' } });
  t.teardown(() => joiner.kill('SIGKILL'));
  await joiner.logged(new RegExp(seed.id.slice(0, 6)));
  await until(() => states.length > 0, 'the seed to know the joiner');
  joiner.kill('SIGTERM');
  t.is((await joiner.ended).code, 0);
  await until(() => states.includes('left'), 'the announcement');
});
