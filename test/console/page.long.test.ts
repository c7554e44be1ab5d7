/** The console in a real browser. */
import { once } from 'node:events';
import { createServer, request as forward, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { ExecutionContext } from 'ava';
import type { BrowserContextOptions, Page, Route } from 'playwright-core';
import { freePort } from '../../bench/harness/servers.js';
import { createNode, createToken } from '../../lib/index.js';
import { testWithChromium } from '../needs.js';
import { call, post, startCluster, startNode, TestSocket, until } from '../node/running.js';
import { launch, offScreen, openPage, PHONE, readsLeftToRight } from './chromium.js';

const HTML = '<img src=x onerror=alert(1)>';

async function open(t: ExecutionContext, url: string, options?: BrowserContextOptions) {
  const browser = await launch();
  t.teardown(() => browser.close());
  return openPage(browser, url, options);
}

const scrollsSideways = (page: Page) => page.evaluate(() => document.documentElement.scrollWidth > innerWidth);

testWithChromium('the overview charts the cluster without the internet, and marks a failure', async (t) => {
  const [first, second] = await startCluster(t, 2, { console: true });
  await new TestSocket(t, `${second!.url}/v1/ws?user=ann&relay=1`).waitFor('connected');
  const { page, errors } = await open(t, `${second!.url}/console`);
  for (const { id } of [first!, second!]) await page.locator('#nodes', { hasText: id }).waitFor();
  await page.locator('#clients-values', { hasText: '1 connected' }).waitFor();
  t.is(await page.locator('#charts canvas').count(), 4);
  t.deepEqual(await offScreen(page, '#health, #charts canvas, #nodes td'), []);
  const loaded = await page.evaluate(() =>
    performance.getEntriesByType('resource').map(({ name }) => new URL(name).origin),
  );
  t.deepEqual([...new Set(loaded)], [second!.url]);
  t.deepEqual(errors, []);

  await first!.close({ drain: false });
  await page.locator('#health', { hasText: `1 node failed Restart ${first!.url}` }).waitFor();
  await page.locator('#marks', { hasText: `${first!.id} failed` }).waitFor();
  // the note names the command that clears it
  await page.locator('#health', { hasText: `halod forget ${first!.id}` }).waitFor();
  await post(second!, '/v1/forget', { nodes: [first!.id] });
  await page.locator('#health', { hasNotText: 'failed' }).waitFor();
  await page.locator('#nodes', { hasNotText: first!.id }).waitFor();
  await second!.close({ drain: false });
  await page.locator('#health', { hasText: 'This node does not answer' }).waitFor();
});

testWithChromium('the overview of two nodes gives one number of copies, and lists a restarted node once', async (t) => {
  const first = await startNode(t, { console: true });
  const options = { insecure: true, console: true, port: await freePort(), seeds: [first.url] };
  const crashed = await startNode(t, options);
  await crashed.close({ drain: false });
  await until(() => first.core.membership.get(crashed.id)?.state === 'failed', 'the failure');
  const restarted = await startNode(t, options);
  const { page } = await open(t, `${first.url}/console`);
  await page.locator('#health', { hasText: 'Only 2 of 3 copies' }).waitFor();
  await page.locator('#table', { hasText: 'each on 2 nodes instead of 3' }).waitFor();
  await page.locator('#nodes', { hasText: restarted.id, hasNotText: crashed.id }).waitFor();
  await page.locator('#marks', { hasText: `${crashed.id} failed` }).waitFor();

  // the new process has only heard of the failure, and does not know its time
  await page.goto(`${restarted.url}/console`);
  await page.locator('#marks', { hasText: `${restarted.id} joined` }).waitFor();
  t.notRegex(await page.innerText('#view'), /failed/);
});

testWithChromium('a tab shows the groups of workers, with their lag and the dead letters that wait', async (t) => {
  const node = await startNode(t, { console: true });
  const fail = () => Promise.reject(new Error('no credit'));
  const worker = node.consume('billing', { match: 'order:*' }, fail, { attempts: 1, onError: () => {} });
  await worker.ready();
  for (const channel of ['order:2', 'order:3']) await node.publish(channel, 'unpaid');
  const { page, errors } = await open(t, `${node.url}/console`);
  await page.setViewportSize(PHONE);
  await page.click('nav >> text=Groups');
  const figure = (label: string, hasText: string) => page.locator(`#groups td[data-label="${label}"]`, { hasText });
  await figure('dead letters now', '2').getByRole('link').click();
  await page.locator('#messages button').first().click();
  await page.click('#confirmed');
  await page.locator('#outcome', { hasText: ': done.' }).waitFor();
  await worker.close();
  await node.publish('order:1', 'paid');
  await page.goBack();
  await figure('lag', '1').waitFor();
  await figure('dead letters now', '1').waitFor();
  await figure('failed so far', '2').waitFor();
  t.false(await scrollsSideways(page));
  await page.click('#groups a');
  await page.locator('#list', { hasText: 'order:1' }).waitFor();
  t.deepEqual(errors, []);
});

testWithChromium('the keyboard leads from the channels to a reader, and names and data stay text', async (t) => {
  const node = await startNode(t, { console: true });
  const [user, channel] = [`${HTML}#?`, `room/${HTML}&${'x'.repeat(100)}`];
  const query = new URLSearchParams({ user, channel });
  await new TestSocket(t, `${node.url}/v1/ws?${query}`).waitFor('subscribed', 2);
  await node.publish(channel, { name: '\u2069\u202eeve', age: 12 }, { as: 'eve' });
  await node.publish(channel, HTML, { key: '<b>topic' });
  const { page, errors } = await open(t, `${node.url}/console#/channels?match=room`);
  await page.setViewportSize(PHONE);

  await page.locator('#list a').focus();
  await node.publish(channel, 3);
  await page.locator('#list [data-label="messages"]', { hasText: '3' }).waitFor();
  t.false(await scrollsSideways(page));
  // the refresh has kept the focus
  await page.keyboard.press('Enter');
  const line = page.locator('#messages tr', { hasText: '"\\u2069\\u202eeve"' });
  t.true(await readsLeftToRight(line, ':12}'));
  t.is(await line.locator('a').textContent(), 'eve');
  t.is(await page.textContent('#values tbody'), `<b>topic"${HTML}"`);
  t.false(await scrollsSideways(page));
  t.is(await page.locator('main img').count(), 0);

  await page.keyboard.press('Tab');
  await page.keyboard.press('Enter');
  await page.locator('#verdict').waitFor({ state: 'attached' });
  await page.reload();
  await page.locator('#verdict', { hasText: `"${user}" is subscribed to "${channel}"` }).waitFor();
  t.is(await page.textContent('#connections a:last-child'), channel);
  t.false(await scrollsSideways(page));
  t.is(await page.locator('main img').count(), 0);
  t.deepEqual(errors, []);
});

testWithChromium('the console asks for the API key, and asks again before it changes anything', async (t) => {
  const tokenSecret = 'a secret of more than thirty-two bytes';
  const node = await startNode(t, { apiKey: 'open sesame', tokenSecret, console: true });
  const token = await createToken({ user: 'ann', secret: tokenSecret, channels: ['*'] });
  const ann = new TestSocket(t, `${node.url}/v1/ws?channel=room&token=${token}`);
  await ann.waitFor('subscribed', 2);
  const { page } = await open(t, `${node.url}/console#/channel?name=room`);
  await page.setViewportSize(PHONE);
  await page.getByText('This cluster needs its API key').waitFor();
  t.deepEqual(await offScreen(page, '#key input, #key button'), []);
  await page.keyboard.type('open sesame\n');
  await page.click('#change-key');
  await page.getByText('This cluster needs its API key').waitFor();
  await page.keyboard.type('open sesame\n');
  await page.locator('#facts a', { hasText: 'ann' }).waitFor();
  t.deepEqual((await node.users()).problems, []);
  const act = async (form: string, outcome: string): Promise<void> => {
    await page.click(`${form} button`);
    await page.click('#confirmed');
    await page.locator('#outcome', { hasText: outcome }).waitFor();
  };

  await page.fill('#publish input', 'by mistake');
  // the second key press is for the dialog, in which Cancel has the focus
  for (let i = 0; i < 2; i++) await page.keyboard.press('Enter');
  await page.fill('#publish input', 'on purpose');
  await act('#publish', 'Publish to "room": stored on 1 node.');
  t.is((await ann.waitFor('message')).data, 'on purpose');
  await page.check('#live');
  await page.locator('#figures div:first-child', { hasText: '2readers' }).waitFor();
  await node.publish('room', 'fleeting', { keep: false });
  await page.locator('#messages', { hasText: 'fleeting' }).waitFor();
  t.is(await page.locator('#messages tr', { hasText: 'fleeting' }).locator('button').count(), 0);
  await act('#delete', 'Delete all messages and keys of "room": done.');
  t.deepEqual((await node.history('room')).messages, []);

  await page.click('#facts a');
  await page.fill('#kick input', 'room');
  await act('#kick', 'Kick "ann" from "room": done on 1 node.');
  await page.locator('#verdict', { hasText: '"ann" was kicked from "room".' }).waitFor();
  t.false((await page.content()).includes(token) || page.url().includes('sesame'));
});

testWithChromium('lists and messages have pages, and each action reports its own outcome', async (t) => {
  const node = await startNode(t, { console: true });
  const names = Array.from({ length: 60 }, (_, i) => `n${i + 10}`);
  for (const name of names) {
    await new TestSocket(t, `${node.url}/v1/ws?user=${name}`).waitFor('connected');
    await node.publish('room', name, { id: `${name}&?`, key: name });
    await node.publish(name, 1);
  }
  const { page } = await open(t, `${node.url}/console`);
  const readTwoPages = async (address: string, cells: string, next: string, back: string): Promise<string[]> => {
    await page.goto(`${node.url}/console#/${address}`);
    const nextLink = page.getByRole('link', { name: next });
    await nextLink.waitFor();
    const first = await page.locator(cells).allTextContents();
    await nextLink.click();
    await page.getByRole('link', { name: back }).waitFor();
    t.is(await nextLink.count(), 0);
    return [...first, ...(await page.locator(cells).allTextContents())];
  };
  for (const address of ['users', 'users?sort=name', 'channels?match=n*&sort=bytes'])
    t.deepEqual(await readTwoPages(address, '#list td:first-child', 'Next page', 'First page'), names);
  const shown = await readTwoPages('channel?name=room', '#messages code', 'Older messages', 'Latest messages');
  t.deepEqual(shown, names.map((name) => `"${name}"`).toReversed());

  // from here on, only an action can refresh the view
  await page.clock.install({ time: 0 });
  await page.clock.pauseAt(Date.now());
  await page.reload();
  const outcomes = page.locator('#outcome p');
  await page.locator('#messages tr', { hasText: '"n39"' }).locator('button').click();
  t.regex(
    await page.innerText('#question'),
    /^Delete the message "n39&\?" from "room"\? Its data is "n39"\..* key is removed/,
  );
  await page.click('#confirmed');
  await page.locator('#messages', { hasText: '"n38"', hasNotText: '"n39"' }).waitFor();
  t.deepEqual(await outcomes.allTextContents(), ['Delete the message "n39&?" from "room": done.']);
  t.deepEqual(await offScreen(page, '#outcome p'), []);
  t.like(await node.channelInfo('room'), { keys: 59 });
  t.is((await node.history('room')).messages.length, 59);

  const held = Promise.withResolvers<Route>();
  await page.route('**/v1/publish', held.resolve);
  await page.fill('#publish input', 'slow');
  await page.click('#publish button');
  await page.click('#confirmed');
  const route = await held.promise;
  t.deepEqual(await outcomes.allTextContents(), ['Publish to "room": waiting for the node…']);
  await page.getByRole('button', { name: 'Delete all messages and keys' }).click();
  await page.click('#confirmed');
  await page.getByText('No older message is stored.').waitFor();
  await route.abort();
  await page.getByText('Publish to "room": not confirmed, but it may have taken effect').waitFor();
  t.is(await outcomes.last().textContent(), 'Delete all messages and keys of "room": done.');
});

async function listen(t: ExecutionContext, server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

testWithChromium("below an app's path, the console shows all digits, marks bytes, and follows deletions", async (t) => {
  const server = createServer((_, response) => response.writeHead(404).end());
  await listen(t, server);
  const node = await createNode({ server, path: '/app/live', console: true, insecure: true });
  t.teardown(() => node.close());
  const body = '{"channel":"room","key":"order","data":[1234567890123456789]}';
  await call(node, '/v1/publish', { method: 'POST', headers: { 'content-type': 'application/json' }, body });
  await node.publish('room', Uint8Array.of(0, 255), { key: 'photo' });
  const { page, errors } = await open(t, `${node.url}/console`);
  for (const path of ['', '/', '/console/', '/console/assets/']) {
    await page.goto(`${node.url}${path}#/channel?name=room`);
    await page.locator('#values td').first().waitFor();
  }
  const shown = ['2 bytes: 00 ff', '[1234567890123456789]'];
  const column = (id: string, n: number) => page.locator(`${id} td:nth-child(${n})`).allTextContents();
  t.deepEqual(await column('#messages', 3), shown);
  t.deepEqual((await column('#values', 2)).sort(), shown);

  await page.check('#live');
  await node.publish('room', 'rude', { id: 'm1' });
  await page.getByText('"rude"').waitFor();
  await node.publish('room', 'ruder', { replaces: 'm1' });
  await page.getByText('edit of m1').waitFor();
  await node.deleteMessage('room', 'm1');
  await page.getByText('"rude"').waitFor({ state: 'detached' });
  t.deepEqual(await column('#messages', 3), shown);
  await node.deleteHistory('room');
  await page.getByText('Waiting for a message.').waitFor();
  t.deepEqual(errors, []);
});

testWithChromium('the live view says so if its code cannot be loaded', async (t) => {
  const node = await startNode(t, { console: true });
  const { page } = await open(t, `${node.url}/console#/channel?name=room`);
  await page.route('**/client/client.js', (route) => route.abort());
  await page.check('#live');
  t.regex(
    (await page.locator('#notice', { hasText: 'live view' }).textContent())!,
    /could not start\. Reload the page/,
  );
});

testWithChromium(
  "the console works behind a proxy with a prefix and a password, and names the proxy's refusal",
  async (t) => {
    const node = await startNode(t, { apiKey: 'open sesame', console: true });
    let isLocked = false;
    const proxy = createServer((request, response) => {
      const { method, headers, url = '' } = request;
      if (isLocked || !url.startsWith('/ops/')) return void response.writeHead(403).end();
      if (headers.authorization !== `Basic ${btoa('ann:secret')}`)
        return void response.writeHead(401, { 'www-authenticate': 'Basic realm="ops"' }).end();
      const onward = forward(node.url + url.slice('/ops'.length), { method, headers }, (answer) =>
        answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
      );
      request.pipe(onward.on('error', () => response.destroy()));
    });
    const { page } = await open(
      t,
      `http://ann:secret@${await listen(t, proxy)}/ops/console#/channel?name=room`,
      // the node's own 401 makes the browser ask for the password again
      { httpCredentials: { username: 'ann', password: 'secret' } },
    );
    await page.getByText('This cluster needs its API key').waitFor();
    await page.keyboard.type('open sesame\n');
    await page.check('#live');
    await page.getByText('Waiting for a message.').waitFor();
    await page.fill('#publish input', 'through the proxy');
    await page.click('#publish button');
    await page.click('#confirmed');
    await page.locator('#messages', { hasText: 'through the proxy' }).waitFor();
    isLocked = true;
    await page.getByText('A proxy answers instead of the node').waitFor();
    t.true(await page.isHidden('#key'));
  },
);
