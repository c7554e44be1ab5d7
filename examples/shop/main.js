/**
 * Starts the shop, which creates two tables in the given database:
 * npm run build && DATABASE_URL=postgres://app@127.0.0.1/shop node examples/shop/main.js
 */
import { startShop } from './shop.js';

const url = process.env.DATABASE_URL;
if (url === undefined) throw new Error('set DATABASE_URL, for example to postgres://app@127.0.0.1/shop');

const node = await startShop(url, Number(process.env.PORT ?? 3000));
console.log(`open ${new URL('/', node.url)} and order something, or run this in psql:`);
console.log(`insert into shop_outbox (customer, data) values ('ann', '{"text": "Your parcel is on its way"}');`);
