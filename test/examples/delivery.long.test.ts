/** The delivery example in a browser, with its three nodes and its worker in Python. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { launch, openPage } from '../console/chromium.js';
import { testsThatNeed } from '../needs.js';
import { CHROMIUM } from '../programs.js';

const test = testsThatNeed(!!CHROMIUM && spawnSync('python3', ['-V']).status === 0, 'install Chromium and Python 3');

test('an order that is delivered offline is billed, although a node is killed meanwhile', async (t) => {
  const file = fileURLToPath(new URL('../../examples/delivery/server.js', import.meta.url));
  const server = spawn(process.execPath, [file], {
    env: { ...process.env, PORT: '0' },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  t.teardown(() => server.kill());
  const [url] = await once(server.stdout, 'data', { signal: AbortSignal.timeout(90_000) });
  const browser = await launch();
  t.teardown(() => browser.close());
  const { page } = await openPage(browser, String(url).trim());
  const frame = (role: string) => page.frameLocator(`[title=${role}]`);
  const [customer, dispatcher, courier] = [frame('customer'), frame('dispatcher'), frame('courier')];

  await customer.getByText('Order Ramen').click();
  await dispatcher.getByText('Mark as assigned').click();
  await courier.getByText('Mark as picked up').waitFor();
  await courier.getByText('Enter a tunnel').click();
  await courier.getByText('Leave the tunnel').waitFor();
  await courier.getByText('Mark as picked up').click();
  await courier.getByText('Mark as delivered').click();
  await courier.getByText('2 not sent yet').waitFor();
  t.is(await customer.locator('article b').textContent(), 'assigned');

  await page.getByText('Kill a node').click();
  await page.getByText('started an empty node').waitFor();
  await customer.getByText('Order Salad').click();
  await dispatcher.getByText('Salad for ann').waitFor();
  // as if this update had been under way when the network went, long ago
  await courier.locator('body').evaluate(`{
    const key = Object.keys(localStorage).find((key) => localStorage[key].includes('"key":"delivered"'));
    localStorage[key] = JSON.stringify({ ...JSON.parse(localStorage[key]), attempts: 1, since: 1 });
  }`);
  // this loads the page again
  await courier.getByText('Leave the tunnel').click();
  for (const role of [customer, dispatcher, courier]) {
    await role.getByText('invoice: 14 €').waitFor();
    t.deepEqual(await role.locator('article b').allTextContents(), ['ordered', 'invoice: 14 €']);
  }
  await courier.locator('mark').waitFor({ state: 'detached' });
});
