/** A page in Chromium, without halod's client, that first connects to a node that does not own its channel. */

import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { launch, newPage } from '../../console/chromium.js';
import { testWithChromium } from '../../needs.js';
import { post, startCluster, until } from '../running.js';

testWithChromium(
  'a page of another origin is redirected to the owner of its channel over WebSocket, and served in place over EventSource',
  async (t) => {
    const nodes = await startCluster(t, 2);
    // a user whose channel the second node owns
    let user = '';
    for (let i = 0; user === ''; i++) if (!nodes[0]!.core.homeOf(`@u${i}`).self) user = `u${i}`;
    const site = createServer((_request, response) => {
      response.writeHead(200, { 'content-type': 'text/html' }).end('<!doctype html><title>site</title>');
    });
    await new Promise<void>((resolve) => site.listen(0, '127.0.0.1', resolve));
    const browser = await launch();
    t.teardown(async () => {
      await browser.close();
      site.close();
    });
    const page = await newPage(browser);
    await page.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}/`);
    const got: string[] = [];
    await page.exposeFunction('got', (text: string) => got.push(text));
    const script = `
    const source = new EventSource('${nodes[0]!.url}/v1/subscribe?user=${user}');
    source.addEventListener('subscribed', () => got('stream subscribed'));
    source.onmessage = (event) => got('stream ' + JSON.parse(event.data).data);
    const openSocket = (url) => {
      const ws = new WebSocket(url.replace('http', 'ws') + '/v1/ws?user=${user}');
      ws.onmessage = (event) => {
        const message = JSON.parse(event.data);
        if (message.type === 'redirect') got('socket redirected') && openSocket(message.url);
        if (message.type === 'subscribed') got('socket subscribed');
        if (message.type === 'message') got('socket ' + message.data);
      };
    };
    openSocket('${nodes[0]!.url}');`;
    await page.evaluate(script);
    await until(() => got.includes('stream subscribed') && got.includes('socket subscribed'));
    t.true(got.includes('socket redirected'));
    t.is(nodes[0]!.stats.connections, 1);
    t.is(nodes[1]!.stats.connections, 1);
    await post(nodes[0]!, '/v1/publish', { channel: `@${user}`, data: 'hello' });
    await until(() => got.includes('stream hello') && got.includes('socket hello'));
  },
);
