/**
 * Socket.IO over Engine.IO 4, WebSocket only. A reader names its room in the query. For connection state recovery, it
 * reconnects with its private id and the offset of the last event. The publisher emits arrays of `[room, object]`, and asks
 * for Socket.IO's acknowledgements if the workload counts them.
 */
import { openWebSocket } from './connections.js';
import type { Wire } from './wire.js';
import { BatchWriter } from './writer.js';

const PATH = '/socket.io/?EIO=4&transport=websocket';
/** The offset is within this many bytes at the end of an event. */
const OFFSET_BYTES_MAX = 64;

/** The packet's Engine.IO type; if that is 4, a message, the Socket.IO type follows. */
function typeOf(data: Buffer, start: number): string {
  return data.toString('latin1', start, start + (data[start] === 0x34 ? 2 : 1));
}

export const socketio: Wire = {
  reader(link) {
    let privateId = '';
    let offset: string | undefined;
    return {
      upgrade: () => ({ path: `${PATH}&room=${link.channel}` }),
      opened: () => {},
      message(data, start, end) {
        switch (typeOf(data, start)) {
          case '42': // an event: 42["m",payload,"offset"]
            link.deliver(data, start + '42["m",'.length, end);
            offset = /,"([^"]+)"\]$/.exec(data.toString('latin1', Math.max(start, end - OFFSET_BYTES_MAX), end))?.[1];
            return;
          case '2': // ping
            return link.send('3');
          case '0': // Engine.IO is connected
            return link.send(privateId === '' ? '40' : `40${JSON.stringify({ pid: privateId, offset })}`);
          case '40': // Socket.IO is connected
            privateId = (JSON.parse(data.toString('utf8', start + 2, end)) as { pid?: string }).pid ?? privateId;
            return link.ready();
          default:
            return link.reportProblem(`unexpected packet ${data.toString('utf8', start, Math.min(end, start + 60))}`);
        }
      },
    };
  },

  publisher(link, [endpoint]) {
    const batch = new BatchWriter();
    let nextAckId = 0;
    const target = { ...endpoint!, path: `${PATH}&publisher=1` };
    const socket = openWebSocket(
      link,
      target,
      () => {},
      (data, start) => {
        const type = typeOf(data, start);
        if (type === '0') socket.send('40');
        else if (type === '2') socket.send('3');
        else if (type === '40') link.ready();
        else if (type === '43') link.flushAcked();
      },
    );
    return {
      add(_id, channel, payload) {
        const head = batch.isEmpty ? `42${link.wantsAcks ? nextAckId++ : ''}["pub",[` : ',';
        batch.addText(`${head}["${link.channels[channel]}",`);
        batch.addBytes(payload);
        batch.addText(']');
      },
      flush() {
        batch.addText(']]');
        socket.sendInPlace(batch.take());
      },
    };
  },
};
