/** Unchanged STOMP and MQTT clients talk to real brokers through sockets. */
import { join } from 'node:path';
import { Client as StompClient, type StompConfig } from '@stomp/stompjs';
import test, { type ExecutionContext } from 'ava';
import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';
import { startProcess } from '../../../../lib/cli/start/processes.js';
import { ROOT } from '../../../architecture/sources.js';
import { launch, newPage, openPage } from '../../../console/chromium.js';
import { testsThatNeed } from '../../../needs.js';
import { PATIENCE_MS } from '../../../process/started.js';
import { CHROMIUM } from '../../../programs.js';
import { startCluster, until } from '../../running.js';
import { Broker, MOSQUITTO, RABBITMQ } from './brokers.js';
import { startBalancer, startClient } from './services.js';

const testWithRabbitMq = testsThatNeed(RABBITMQ, "install Debian's rabbitmq-server");
const testWithMosquitto = testsThatNeed(MOSQUITTO, 'install mosquitto');
const testInPage = testsThatNeed(RABBITMQ && CHROMIUM, "install Debian's rabbitmq-server and chromium");

const [rabbitMq, mosquitto] = [new Broker(), new Broker()];
const TEXTS = Array.from({ length: 1_000 }, (_, i) => `${i} ${'ü'.repeat(i)}`);

test.before(() =>
  Promise.all([RABBITMQ && rabbitMq.startRabbitMq(), MOSQUITTO && mosquitto.startMosquitto()]).then(() => {}),
);
test.after.always(() => Promise.all([rabbitMq.stop(), mosquitto.stop()]).then(() => {}));

function startNodes(t: ExecutionContext) {
  const sockets = [`stomp=127.0.0.1:${rabbitMq.port || 1}`, `mqtt=127.0.0.1:${mosquitto.port || 1}`];
  return startCluster(t, 2, { sockets, relay: true });
}

/** It never reconnects, so a break that reaches it loses messages. */
async function subscribeByStomp(t: ExecutionContext, topic: string, config: StompConfig) {
  const stomp = new StompClient({
    ...config,
    connectHeaders: { login: 'guest', passcode: 'guest', host: '/' },
    reconnectDelay: 0,
  });
  const got: string[] = [];
  t.teardown(() => stomp.deactivate({ force: true }));
  stomp.activate();
  await until(() => stomp.connected, 'CONNECTED');
  stomp.subscribe(topic, ({ body }) => got.push(body), { receipt: 'subscribed' });
  await new Promise((resolve) => stomp.watchForReceipt('subscribed', resolve));
  return { stomp, got };
}

async function subscribeByMqtt(t: ExecutionContext, topic: string, url: string, options: IClientOptions = {}) {
  const client: MqttClient = await mqtt.connectAsync(url, { ...options, reconnectPeriod: 0 });
  const got: string[] = [];
  t.teardown(() => void client.end(true));
  await client.on('message', (_, payload) => got.push(payload.toString())).subscribeAsync(topic);
  return { client, got };
}

testWithRabbitMq('stompjs sends text and binary frames through one node, and gets them through another', async (t) => {
  const [sender, reader] = await Promise.all(
    (await startNodes(t)).map(({ url }) =>
      subscribeByStomp(t, '/topic/plain', { brokerURL: `${url.replace('http', 'ws')}/v1/socket/stomp` }),
    ),
  );
  for (const [i, body] of TEXTS.entries())
    sender!.stomp.publish({ destination: '/topic/plain', ...(i % 2 ? { body } : { binaryBody: Buffer.from(body) }) });
  await until(() => reader!.got.length >= TEXTS.length);
  t.deepEqual(reader!.got, TEXTS);
  t.is(reader!.stomp.connectedVersion, '1.2');
});

testWithMosquitto('mqtt publishes through one node, and reads through another', async (t) => {
  const [sender, reader] = await Promise.all(
    (await startNodes(t)).map(({ url }) => subscribeByMqtt(t, 'plain', `${url.replace('http', 'ws')}/v1/socket/mqtt`)),
  );
  for (const text of TEXTS) sender!.client.publish('plain', text);
  await until(() => reader!.got.length >= TEXTS.length);
  t.deepEqual(reader!.got, TEXTS);
});

testWithMosquitto('mqtt publishes a message of 3 MB, and the next one after it', async (t) => {
  const url = `${(await startNodes(t))[0]!.url.replace('http', 'ws')}/v1/socket/mqtt`;
  const { client, got } = await subscribeByMqtt(t, 'large', url);
  for (const size of [3_000_000, 10]) client.publish('large', 'x'.repeat(size), { qos: 1 });
  await until(() => got.length >= 2);
  t.deepEqual(
    got.map(({ length }) => length),
    [3_000_000, 10],
  );
});

for (const transport of ['websocket', 'poll'] as const) {
  async function startBehindBalancer(t: ExecutionContext) {
    const balancer = await startBalancer(t, await startNodes(t));
    balancer.bytesUntilCut = () => 300_000;
    return { balancer, halod: startClient(t, balancer.url, { transports: [transport] }) };
  }

  testWithRabbitMq(`${transport}: a STOMP session over openSocket outlasts cut connections`, async (t) => {
    const { balancer, halod } = await startBehindBalancer(t);
    const destination = `/topic/${transport}`;
    const { stomp, got } = await subscribeByStomp(t, destination, {
      webSocketFactory: () => halod.openSocket('stomp'),
    });
    for (const body of TEXTS) stomp.publish({ destination, body });
    await until(() => got.length >= TEXTS.length || !stomp.connected);
    t.deepEqual(got, TEXTS);
    t.true(balancer.cuts >= 3);
  });

  testWithMosquitto(
    `${transport}: the broker sends an MQTT client's last will only when its socket is closed`,
    async (t) => {
      const { balancer, halod } = await startBehindBalancer(t);
      const watcher = await subscribeByMqtt(t, 'will', `mqtt://127.0.0.1:${mosquitto.port}`);
      const { client, got } = await subscribeByMqtt(t, transport, 'ws://127.0.0.1', {
        forceNativeWebSocket: true,
        createWebsocket: () => halod.openSocket('mqtt'),
        will: { topic: 'will', payload: Buffer.from('gone') },
      });
      for (const text of TEXTS) client.publish(transport, text);
      await until(() => got.length >= TEXTS.length || !client.connected);
      t.deepEqual(got, TEXTS);
      t.true(balancer.cuts >= 3);
      t.deepEqual(watcher.got, []);
      await halod.close();
      await until(() => watcher.got.length > 0, 'the last will');
    },
  );
}

testInPage('the pages of the example chat through RabbitMQ, after a break and without WebSockets', async (t) => {
  let url = '';
  const example = startProcess([process.execPath, join(ROOT, 'examples/stomp/main.js')], {
    environment: { PORT: '0', BROKER: `127.0.0.1:${rabbitMq.port}` },
    onLine: (line) => (url = line.replace('open ', '')),
  });
  t.teardown(() => example.kill('SIGKILL'));
  const browser = await launch();
  t.teardown(() => browser.close());
  await until(() => url !== '', 'the example to start', PATIENCE_MS);
  const balancer = await startBalancer(t, [{ url }]);
  const { page, errors } = await openPage(browser, balancer.url);
  const other = await newPage(browser);
  await other.addInitScript('delete globalThis.WebSocket');
  await other.goto(balancer.url);
  for (const each of [page, other]) await each.getByText('connected', { exact: true }).waitFor();
  t.deepEqual(errors, []);
  for (const [sender, text] of [
    [page, 'hello'],
    [other, 'grüezi'],
  ] as const) {
    balancer.cut();
    await sender.getByLabel('Message').fill(text);
    await sender.getByRole('button').click();
    for (const each of [page, other]) await each.getByText(text).waitFor();
  }
  for (const each of [page, other]) t.deepEqual(await each.locator('li').allTextContents(), ['hello', 'grüezi']);
});
