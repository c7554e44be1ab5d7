/**
 * One instance of an app that keeps its sessions in PostgreSQL. It either embeds a node, with the manual's settings for deploys,
 * or answers Centrifugo's connect proxy.
 */
import { createServer, type IncomingMessage } from 'node:http';
import express from 'express';
import pg from 'pg';
import { API_KEY, CLUSTER_SECRET } from '../harness/credentials.js';

export interface StormAppSetup {
  readonly port: number;
  readonly database: pg.ClientConfig;
  readonly queryMs: number;
  /** `module` is the URL of halod's entry point. */
  readonly node?: {
    readonly module: string;
    readonly seeds: string[];
    readonly deployment: string;
    readonly data?: false;
  };
}

const POOL_SIZE = 10;
const QUERY = 'SELECT name, pg_sleep($2) FROM sessions WHERE id = $1';

const { port, database, queryMs, node }: StormAppSetup = JSON.parse(process.argv[2]!);
const pool = new pg.Pool({ ...database, max: POOL_SIZE });
let lookups = 0;

async function authenticate({ headers }: IncomingMessage): Promise<{ user: string } | null> {
  lookups++;
  const { rows } = await pool.query<{ name: string }>(QUERY, [headers.cookie?.split('=')[1], queryMs / 1e3]);
  return rows[0] ? { user: rows[0].name } : null;
}

const app = express();
app.get('/lookups', (_request, response) => void response.json(lookups));
app.post('/connect', async (request, response) => void response.json({ result: await authenticate(request) }));
const server = createServer(app);
if (node !== undefined) {
  const { module, ...deploy } = node;
  const { createNode }: typeof import('../../lib/index.js') = await import(module);
  await createNode({
    server,
    ...deploy,
    apiKey: API_KEY,
    clusterSecret: CLUSTER_SECRET,
    trustProxy: ['127.0.0.1'],
    authenticate,
  });
}
server.listen(port, '127.0.0.1');
