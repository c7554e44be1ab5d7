/** `reader URL json|protobuf CHANNEL…` prints what Centrifugo's JavaScript client reports. So do reader.py and go/reader. */

import { createRequire } from 'node:module';
import { Centrifuge } from 'centrifuge';
import { WebSocket } from 'ws';

const [url, encoding, ...channels] = process.argv.slice(2);
const isJson = encoding === 'json';
const Client: typeof Centrifuge = isJson
  ? Centrifuge
  : createRequire(import.meta.url)('centrifuge/build/protobuf').Centrifuge;
const say = (...event: unknown[]): void => console.log(JSON.stringify(event));

const client = new Client(url!, { websocket: WebSocket, minReconnectDelay: 100, maxReconnectDelay: 500 });
for (const channel of channels) {
  client
    .newSubscription(channel)
    .on('subscribed', ({ wasRecovering, recovered }) => say('subscribed', channel, wasRecovering, recovered))
    .on('publication', ({ data }) => say('message', channel, isJson ? data : JSON.parse(Buffer.from(data).toString())))
    .subscribe();
}
client.connect();
