/** An Express app with a node on one of its paths, as in the README. Arguments: its port, and the port of the seed node. */
import { createServer } from 'node:http';
import express from 'express';
import { createNode } from '../../../lib/index.js';
import { API_KEY } from '../../harness/credentials.js';

const [port, seedPort] = process.argv.slice(2);
const server = createServer(express());
await createNode({
  server,
  path: '/halod',
  data: false,
  seeds: port === seedPort ? [] : [`127.0.0.1:${seedPort}`],
  apiKey: API_KEY,
  authenticate: ({ url }) => ({ user: new URL(url!, 'http://app').searchParams.get('user') ?? 'app' }),
  usersMay: ['read:*', 'publish:*'],
});
server.listen(Number(port), '127.0.0.1');
