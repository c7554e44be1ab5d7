/**
 * Raw `ws`: a reader names its channel in the URL and gets bare payloads; the publisher sends each batch as one frame of
 * lines `channel payload`, and gets an empty frame back as its acknowledgement if it wants one.
 */
import { openWebSocket } from './connections.js';
import type { Wire } from './wire.js';
import { BatchWriter } from './writer.js';

export const rawWs: Wire = {
  reader: (link) => ({
    upgrade: () => ({ path: `/?channel=${link.channel}` }),
    opened: () => link.ready(),
    message: (data, start, end) => link.deliver(data, start, end),
  }),

  publisher(link, [endpoint]) {
    const batch = new BatchWriter();
    const target = { ...endpoint!, path: link.wantsAcks ? '/publish?acks' : '/publish' };
    const socket = openWebSocket(link, target, link.ready, link.flushAcked);
    return {
      add(_id, channel, payload) {
        batch.addMessage(`${link.channels[channel]} `, payload, '\n');
      },
      flush: () => socket.sendInPlace(batch.take()),
    };
  },

  request: (channel, payload) => ({ path: '/', body: `{"channel":"${channel}","data":${payload}}` }),
};
