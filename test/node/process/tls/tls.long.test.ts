/** Nodes that serve https and wss, with certificates of their own authority. */

import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { request } from 'node:https';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { WebSocket } from 'ws';
import { LIMITS } from '../../../../lib/base/limits.js';
import type { Node } from '../../../../lib/node/node.js';
import { run } from '../../../cli/running.js';
import { testWithOpenssl } from '../../../needs.js';
import { startCluster, startNode, until } from '../../running.js';
import { startWithoutWaiting } from '../../starting.js';
import { Authority } from './certificates.js';

interface Reply {
  readonly status: number;
  readonly text: string;
}

async function ask(node: Node, path: string, ca: string, body?: object): Promise<Reply> {
  const headers = { 'content-type': 'application/json' };
  const sent = request(node.url + path, { ca, headers, method: body === undefined ? 'GET' : 'POST', agent: false });
  sent.end(body === undefined ? undefined : JSON.stringify(body));
  const [response] = await once(sent, 'response');
  let text = '';
  for await (const part of response) text += part;
  return { status: response.statusCode, text };
}

/** The serial number of the certificate that new connections get. */
async function serialOf(node: Node): Promise<string> {
  const socket = connectTls({ host: '127.0.0.1', port: Number(new URL(node.url).port), rejectUnauthorized: false });
  await once(socket, 'secureConnect');
  const { serialNumber } = socket.getPeerCertificate();
  socket.destroy();
  return serialNumber;
}

testWithOpenssl('clients, apps and commands reach a node over https and wss', async (t) => {
  const authority = await Authority.make(t);
  const node = await startNode(t, await authority.issue('node'));
  const ca = await authority.readCertificate();
  t.regex(node.url, /^https:/);
  const reader = new WebSocket(`${node.url.replace('https', 'wss')}/v1/ws?user=alice&channel=room`, { ca });
  t.teardown(() => reader.terminate());
  const received: string[] = [];
  reader.on('message', (data) => received.push(String(data)));
  await until(() => received.join('').includes('"room"'));
  t.is((await ask(node, '/v1/publish', ca, { channel: 'room', data: 'ü'.repeat(3_000) })).status, 200);
  await until(() => received.join('').includes('üü'));
  const environment = { NODE_EXTRA_CA_CERTS: authority.file };
  t.is((await run(['publish', 'room', '1', '--node', node.url], { environment })).code, 0);
  const reading = ['subscribe', 'room', '--after', 'start', '--count', '2', '--json', '--node', node.url];
  t.is((await run(reading, { environment })).code, 0);
});

testWithOpenssl('nodes with TLS find each other by seeds without a scheme, and check certificates', async (t) => {
  const authority = await Authority.make(t);
  const tls = { ...(await authority.issue('node')), tlsCa: authority.file };
  const [first, second] = (await startCluster(t, 2, tls)) as [Node, Node];
  const ca = await authority.readCertificate();
  const sent = await ask(first, '/v1/publish', ca, { channel: 'room', data: 1 });
  t.is(JSON.parse(sent.text).copies, 2);
  const third = await startNode(t, { ...tls, seeds: [new URL(second.url).host] });
  await until(() => third.core.cluster().nodes.filter(({ state }) => state === 'alive').length === 3);
  const stranger = await Authority.make(t);
  const { warnings } = startWithoutWaiting(t, {
    ...(await stranger.issue('node')),
    tlsCa: stranger.file,
    seeds: [first.url],
  });
  await until(() => warnings.some((text) => /certificate/.test(text)), 'a certificate warning');
});

testWithOpenssl(
  'with --mutual-tls only nodes with a certificate of the authority join, and clients need none',
  async (t) => {
    const authority = await Authority.make(t);
    const tls = { ...(await authority.issue('node')), tlsCa: authority.file, mutualTls: true };
    const [first] = (await startCluster(t, 2, tls)) as [Node];
    t.is((await ask(first, '/livez', await authority.readCertificate())).status, 200);
    const other = await (await Authority.make(t)).issue('node');
    const { warnings } = startWithoutWaiting(t, { ...other, tlsCa: authority.file, seeds: [first.url] });
    await until(() => warnings.some((text) => /403/.test(text)), 'the refusal');
    t.is(first.core.cluster().nodes.length, 2);
  },
);

testWithOpenssl('a renewed certificate is used without a restart, and an invalid file is ignored', async (t) => {
  const authority = await Authority.make(t);
  const files = await authority.issue('node');
  const { node, warnings } = startWithoutWaiting(t, files);
  await until(() => node.url !== '' && node.state === 'serving');
  const oldSerial = await serialOf(node);
  await writeFile(files.tlsCert, 'not a certificate');
  await until(() => warnings.some((text) => /could not load the new TLS certificate/.test(text)));
  t.is(await serialOf(node), oldSerial);
  // replaces the files
  await authority.issue('node');
  let serial = oldSerial;
  // up to 20 s: the node checks the files every 5 s
  for (let i = 0; i < 100 && serial === oldSerial; i++) {
    serial = await serialOf(node);
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
  t.not(serial, oldSerial);
});

testWithOpenssl(
  'a node warns if its certificate is not for its URL, and does not start with the key of another certificate',
  async (t) => {
    const authority = await Authority.make(t);
    const files = await authority.issue('node');
    // `insecure`, because a public URL needs secrets
    const { warnings } = startWithoutWaiting(t, { ...files, advertise: 'https://halod.example.com', insecure: true });
    await until(() => warnings.some((text) => /not for https:\/\/halod.example.com; set --advertise/.test(text)));
    await t.throwsAsync(startNode(t, { ...files, tlsKey: (await authority.issue('other')).tlsKey }), {
      message: /--tls-key: .*does not belong/,
    });
    t.pass();
  },
);

testWithOpenssl('halod_sockets counts connections for as long as they are in their TLS handshake', async (t) => {
  const authority = await Authority.make(t);
  const node = await startNode(t, await authority.issue('node'));
  const ca = await authority.readCertificate();
  const silent = Array.from({ length: 20 }, () => connect(Number(new URL(node.url).port), '127.0.0.1'));
  await Promise.all(silent.map((socket) => once(socket, 'connect')));
  const counted = async () => Number(/^halod_sockets (\d+)/m.exec((await ask(node, '/metrics', ca)).text)![1]);
  t.is(await counted(), 21);

  for (const socket of silent) socket.destroy();
  let count = await counted();
  for (let tries = 0; count > 1 && tries < 100; tries++) count = await counted();
  t.is(count, 1);
});

testWithOpenssl('connections that never finish their TLS handshake do not lock out clients', async (t) => {
  const authority = await Authority.make(t);
  const node = await startNode(t, await authority.issue('node'));
  const port = Number(new URL(node.url).port);
  const silent: Socket[] = [];
  t.teardown(() => {
    for (const socket of silent) socket.destroy();
  });
  let closed = 0;
  for (let i = 0; i < LIMITS.tlsHandshakesMax + 10; i++) {
    const socket = connect(port, '127.0.0.1').on('error', () => {});
    socket.on('close', () => closed++);
    silent.push(socket);
    // about 100 connect at a time
    if (i % 100 === 0) await once(socket, 'connect');
  }
  await until(() => closed >= 10, 'the oldest to be closed');
  t.is((await ask(node, '/livez', await authority.readCertificate())).status, 200);
});
