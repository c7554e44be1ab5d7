/** Centrifugo's published libraries, unchanged: its clients with real processes, and its libraries for backends. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { Centrifuge } from 'centrifuge';
import { WebSocket } from 'ws';
import { until } from '../../../../../bench/torture/harness/cluster.js';
import { startProcess } from '../../../../../lib/cli/start/processes.js';
import { createToken } from '../../../../../lib/index.js';
import { ROOT } from '../../../../architecture/sources.js';
import { testsThatNeed } from '../../../../needs.js';
import { PATIENCE_MS, startCluster } from '../../../../process/started.js';
import { balance } from '../../../balancer.js';
import { post, startCluster as startNodes, within } from '../../../running.js';

const FOLDER = join(ROOT, 'test/node/entrances/protocols/centrifugo/libraries');
const PYTHON = join(FOLDER, 'node_modules/python/bin/python');
const GO_PROGRAMS = join(FOLDER, 'node_modules/bin');
const testWithLibraries = testsThatNeed(
  existsSync(GO_PROGRAMS),
  'run test/node/entrances/protocols/centrifugo/libraries/install',
);

const READERS = {
  JavaScript: [process.execPath, join(ROOT, 'dist/test/node/entrances/protocols/centrifugo/libraries/reader.js')],
  Python: [PYTHON, join(FOLDER, 'reader.py')],
  Go: [join(GO_PROGRAMS, 'reader')],
};
const BACKENDS = { cent: [PYTHON, join(FOLDER, 'backend.py')], gocent: [join(GO_PROGRAMS, 'backend')] };
/** So many that each node owns some. */
const CHANNELS = Array.from({ length: 16 }, (_, i) => `room:${i}`);

/** `said` has the JSON lines that the program has printed. */
function run(t: ExecutionContext, command: readonly string[]) {
  const said: unknown[][] = [];
  const program = startProcess(command, {
    onLine: (line) => said.push(JSON.parse(line)),
    onLog: (line) => t.log(line),
  });
  t.teardown(() => {
    program.kill('SIGKILL');
    return program.exited.then(() => undefined);
  });
  return { said, exited: program.exited };
}

/** Publishes 0, 1, 2 … to all channels, and repeats each number with the same key until it is stored. */
function startWriter(t: ExecutionContext, url: string) {
  let count = 0;
  let isOn = true;
  const write = async (): Promise<void> => {
    for (; isOn; await pause(20)) {
      const { body } = await post({ url }, '/api/broadcast', {
        channels: CHANNELS,
        data: count,
        idempotency_key: `${count}`,
      });
      if (body.result.responses.every((response: object) => 'result' in response)) count++;
    }
  };
  const writing = write();
  const stop = (): Promise<void> => {
    isOn = false;
    return writing;
  };
  t.teardown(stop);
  /** Resolves with the number of messages so far. */
  const tenMore = (wanted = count + 10) =>
    until('ten more messages are stored', PATIENCE_MS, () => (count >= wanted ? count : undefined));
  return { tenMore, stop };
}

testWithLibraries(
  'clients in three languages and both encodings get each message once through a kill, a join and a drain',
  async (t) => {
    const cluster = await startCluster(t, 3, ['--centrifugo']);
    const portOf = (name: string): number => cluster.node(name).process.port;
    // the one node to which the balancer sends clients, so that each fault hits all of them
    const target = [portOf('n1')];
    const address = `${(await balance(t, target)).url.replace('http', 'ws')}/connection/websocket`;
    const subscriptions = Object.entries(READERS).flatMap(([language, command]) =>
      ['json', 'protobuf'].flatMap((encoding) => {
        const { said } = run(t, [...command, address, encoding, ...CHANNELS]);
        return CHANNELS.map((channel) => {
          // the last field of a line is the data of a message, or whether a subscription has recovered
          const reports = (type: string) => () =>
            said.filter((line) => line[0] === type && line[1] === channel).map((line) => line.at(-1));
          return {
            name: `${language}, ${encoding}, ${channel}`,
            subscribed: reports('subscribed'),
            message: reports('message'),
          };
        });
      }),
    );
    const untilAll = (type: 'subscribed' | 'message', count: number) => {
      const late = () => subscriptions.filter((each) => each[type]().length < count);
      const why = () =>
        late()
          .map((each) => `\n${each.name}: ${each.message().length} messages, recovered ${each.subscribed()}`)
          .join('');
      return until(`${count} times ${type}`, PATIENCE_MS, () => late().length === 0, why);
    };
    await untilAll('subscribed', 1);
    const writer = startWriter(t, cluster.node('n3').url);
    await untilAll('message', 10);

    await cluster.node('n1').kill();
    await writer.tenMore();
    target[0] = portOf('n2');
    await untilAll('subscribed', 2);
    await cluster.start('n4');
    await cluster.untilAgreed();
    await writer.tenMore();
    await cluster.drain('n2');
    await writer.tenMore();
    target[0] = portOf('n4');
    await untilAll('message', await writer.tenMore());
    await writer.stop();

    for (const { name, message, subscribed } of subscriptions) {
      t.deepEqual(message(), [...message().keys()], name);
      const [, ...returns] = subscribed();
      t.true(returns.length >= 2 && !returns.includes(false), `${name}: recovered ${returns}`);
    }
  },
);

for (const [library, command] of Object.entries(BACKENDS)) {
  testWithLibraries(`${library} calls each method of the server API`, async (t) => {
    const [apiKey, tokenSecret] = ['the-key-of-the-backend', 'a-secret-that-is-long-enough-for-tokens'];
    const nodes = await startNodes(t, 3, { centrifugo: true, apiKey, tokenSecret, usersMay: ['read:*', 'publish:*'] });
    const bob = new Centrifuge(`${nodes[1]!.url.replace('http', 'ws')}/connection/websocket`, {
      websocket: WebSocket,
      token: await createToken({ user: 'bob', secret: tokenSecret }),
    });
    t.teardown(() => bob.disconnect());
    const events: unknown[] = [];
    const room = bob.newSubscription('room');
    room.on('publication', ({ data }) => events.push(data)).on('unsubscribed', ({ code }) => events.push(code));
    const disconnected = new Promise((resolve) => bob.on('disconnected', resolve));
    room.subscribe();
    bob.connect();
    await room.ready(PATIENCE_MS);

    const backend = run(t, [...command, `${nodes[0]!.url}/api`, apiKey]);
    t.is(await within(backend.exited, 'the end of the backend', PATIENCE_MS), 0);
    t.deepEqual(backend.said[0], {
      isRepeated: true,
      broadcast: 2,
      history: [2, 3, 4],
      present: ['bob'],
      users: 1,
      channels: ['room'],
      nodes: 3,
      removed: true,
      error: 107,
    });
    t.deepEqual(await within(disconnected, 'the end of the connection'), { code: 4501, reason: 'bye' });
    t.deepEqual(events, [1, 2, 3, 4, 2000]);
  });
}
