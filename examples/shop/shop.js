/**
 * A shop whose orders appear on the customer's screen. The shop never calls halod: it writes a row into its outbox in the
 * transaction that stores the order, so the customer learns of an order exactly if that transaction commits.
 */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { createNode } from 'halod';
import pg from 'pg';

const PAGE = await readFile(new URL('index.html', import.meta.url));

const TABLES = `
  create table if not exists shop_orders (id bigserial primary key, customer text not null, item text not null);
  create table if not exists shop_outbox (id bigserial primary key, customer text not null, data jsonb not null)`;

/** One statement, and so one transaction. */
const ORDER = `
  with placed as (insert into shop_orders (customer, item) values ($1, $2) returning *)
  insert into shop_outbox (customer, data)
  select customer, jsonb_build_object('text', format('Order %s: %s', id, item)) from placed`;

/** A real shop reads its session here. */
const customerOf = (_request) => 'ann';

/** Resolves with the node. */
export async function startShop(url, port) {
  const db = new pg.Pool({ connectionString: url }).on('error', (error) => console.error(error.message));
  await db.query(TABLES);
  const server = createServer(async (request, response) => {
    if (request.method !== 'POST') return response.setHeader('content-type', 'text/html').end(PAGE);
    try {
      await db.query(ORDER, [customerOf(request), await text(request)]);
      response.end();
    } catch {
      response.writeHead(500).end();
    }
  });
  server.listen(port, '127.0.0.1');
  await once(server, 'listening');
  const node = await createNode({
    server,
    authenticate: (request) => ({ user: customerOf(request) }),
    // customers need no permission to read the channel that is named after them, and may use no other
    authorize: () => false,
    sources: [{ name: 'shop', url, table: 'shop_outbox', channel: '@{customer}' }],
    // also serves the client as plain modules for this page; an app bundles `halod/client` instead
    console: true,
  });
  node.on('closed', () => server.close(() => db.end()));
  return node;
}
