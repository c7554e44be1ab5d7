/** A reader with Centrifugo's own JavaScript client, in JSON or Protobuf. It reaches the nodes in turn, as through a load balancer. */
import { Centrifuge } from 'centrifuge';
import { Centrifuge as ProtobufCentrifuge } from 'centrifuge/build/protobuf';
import { WebSocket } from 'ws';
import type { Addresses } from './addresses.js';
import type { ReaderRecorder } from './log.js';

export const RESUBSCRIBE_DELAYS = { minResubscribeDelay: 50, maxResubscribeDelay: 1_000 } as const;

export function balancedCentrifuge(addresses: Addresses, format: 'json' | 'protobuf'): Centrifuge {
  class BalancedSocket extends WebSocket {
    constructor(_url: string, protocol?: string) {
      super(`${addresses.next().replace(/^http/, 'ws')}/connection/websocket`, protocol);
    }
  }
  const options = {
    websocket: BalancedSocket,
    minReconnectDelay: 50,
    maxReconnectDelay: 1_000,
    maxServerPingDelay: 5_000,
  };
  return new (format === 'json' ? Centrifuge : (ProtobufCentrifuge as unknown as typeof Centrifuge))(
    'ws://nodes',
    options,
  );
}

export function readWithCentrifuge(recorder: ReaderRecorder, addresses: Addresses): void {
  const isJson = recorder.plan.transport === 'centrifugo-json';
  const client = balancedCentrifuge(addresses, isJson ? 'json' : 'protobuf');
  client.on('connected', () => recorder.state('connected', '?'));
  client.on('connecting', ({ code, reason }) => recorder.state('connecting', `${code} ${reason}`));
  client.on('disconnected', ({ code, reason }) => recorder.state('closed', `${code} ${reason}`));
  for (const channel of recorder.channels) {
    client
      .newSubscription(channel, RESUBSCRIBE_DELAYS)
      .on('subscribed', ({ wasRecovering, recovered }) => {
        if (wasRecovering && !recovered) recorder.notRecovered(channel);
        recorder.subscribed(channel, recovered);
      })
      .on('publication', ({ data }) =>
        recorder.message({ channel, data: isJson ? data : JSON.parse(Buffer.from(data).toString()) }),
      )
      .subscribe();
  }
  client.connect();
}
