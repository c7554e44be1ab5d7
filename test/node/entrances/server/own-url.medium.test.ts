/** The URL that a node chooses. This file replaces the list of interfaces, so it runs in a worker of its own. */
import { syncBuiltinESMExports } from 'node:module';
import { isIP } from 'node:net';
import os from 'node:os';
import test from 'ava';
import { DEFAULTS, type NodeOptions } from '../../../../lib/config/options.js';
import { ownUrl } from '../../../../lib/node/entrances/server/own-url.js';
import { listenUrl } from '../../../../lib/node/process/net/listen-url.js';
import { until } from '../../running.js';

function setAddresses(...addresses: string[]): void {
  const eth = addresses.map((address) => ({ address, family: `IPv${isIP(address)}`, internal: false }));
  os.networkInterfaces = () => ({ eth: eth as os.NetworkInterfaceInfo[] });
  syncBuiltinESMExports();
}

async function choose(host: string, options: Partial<NodeOptions>): Promise<{ url: string; warnings: string[] }> {
  const warnings: string[] = [];
  const listening = `${listenUrl(host, 3000, false)}/halod`;
  return { url: await ownUrl(listening, host, { ...DEFAULTS, ...options }, (text) => warnings.push(text)), warnings };
}

test.serial('a link-local address is the last resort', (t) => {
  setAddresses('169.254.77.2', 'fd00::5', '10.0.0.5');
  t.is(listenUrl('::', 1, false), 'http://10.0.0.5:1');
  setAddresses('169.254.77.2', 'fe80::5', 'fd00::5');
  t.is(listenUrl('::', 1, false), 'http://[fd00::5]:1');
  t.is(listenUrl('0.0.0.0', 1, false), 'http://169.254.77.2:1');
});

test.serial('a node takes the address that leads to its seeds, unless clients may depend on its first', async (t) => {
  // loopback stands for the network of the seeds
  const seeds = ['localhost'];
  setAddresses('172.19.0.2', '127.0.0.1');
  t.deepEqual(await choose('::', { seeds, relay: true }), { url: 'http://127.0.0.1:3000/halod', warnings: [] });
  t.is((await choose('::', { seeds })).url, 'http://172.19.0.2:3000/halod');
  setAddresses('203.0.113.5', '127.0.0.1');
  t.is((await choose('::', { seeds, relay: true })).url, 'http://203.0.113.5:3000/halod');
});

test.serial('a node that listens on IPv4 warns if its seeds have only IPv6', async (t) => {
  setAddresses('172.19.0.2');
  const { warnings } = await choose('0.0.0.0', { seeds: ['::1'] });
  await until(() => warnings.length > 0);
  t.regex(warnings[0]!, /only IPv6.*::/);
});

test('an embedded node adds its path to `advertise`, unless a proxy may do that', async (t) => {
  for (const advertise of ['http://a:3000', 'http://a:3000/', 'http://a:3000/halod'])
    t.deepEqual(await choose('127.0.0.1', { advertise }), { url: 'http://a:3000/halod', warnings: [] });
  const { url, warnings } = await choose('127.0.0.1', { advertise: 'https://a' });
  t.is(url, 'https://a');
  t.regex(warnings.join(), /use https:\/\/a\/halod$/);
});

test('an embedded node warns if `advertise` sends clients past its proxy', async (t) => {
  const options = { advertise: 'http://10.0.0.5:3000', trustProxy: ['private'] };
  t.regex((await choose('127.0.0.1', options)).warnings.join(), /--relay/);
  t.deepEqual((await choose('127.0.0.1', { ...options, relay: true })).warnings, []);
});
