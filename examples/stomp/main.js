/**
 * A page that speaks STOMP to a real broker. Start RabbitMQ with its plugin `rabbitmq_stomp`, then
 * `npm run build && node examples/stomp/main.js`, and open the page twice. `BROKER` names another address than 127.0.0.1:61613.
 */
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import { createNode } from 'halod';

const page = readFileSync(new URL('index.html', import.meta.url));
const stomp = readFileSync(createRequire(import.meta.url).resolve('@stomp/stompjs'));

const server = createServer((request, response) => {
  if (request.url === '/stomp.js') response.writeHead(200, { 'content-type': 'text/javascript' }).end(stomp);
  else response.writeHead(200, { 'content-type': 'text/html; charset=utf-8' }).end(page);
});
server.listen(Number(process.env.PORT ?? 3000), '127.0.0.1');

// Open on purpose: visitors may reach the broker, which has logins of its own.
const node = await createNode({
  server,
  anonymous: true,
  authorize: (_who, action) => action === 'socket',
  sockets: [`stomp=${process.env.BROKER ?? '127.0.0.1:61613'}`],
});
node.on('warning', (text) => console.warn(text));
console.log(`open ${new URL('/', node.url)}`);
