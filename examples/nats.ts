/** A source of your own: a stream of NATS JetStream. Use it as `createNode({ sources: [jetStreamSource(…)] })`. */
import { jetstream } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import type { SourceOptions } from '../lib/index.js';

/** `channel` may use `{subject}`. The position is the sequence number of the last message. */
export function jetStreamSource(servers: string, stream: string, channel: string): SourceOptions {
  return {
    name: stream,
    channel,
    async *read(position: number | undefined, signal) {
      // when the connection breaks, halod calls this again with the last position
      const connection = await connect({ servers, reconnect: false });
      try {
        const consumer = await jetstream(connection).consumers.get(stream, { opt_start_seq: (position ?? 0) + 1 });
        const messages = await consumer.consume();
        signal.throwIfAborted();
        signal.addEventListener('abort', () => messages.stop());
        void connection.closed().then(() => messages.stop());
        yield { entries: [], lag: (await consumer.info(true)).num_pending };
        for await (const { seq, subject, data, info } of messages) {
          const missing = position === undefined ? 0 : seq - position - 1;
          position = seq;
          yield {
            entries: [{ id: String(seq), json: data, fields: { subject }, position }],
            lag: info.pending,
            lost: missing > 0 ? `the stream dropped ${missing} unread messages` : undefined,
          };
        }
      } finally {
        await connection.close();
      }
    },
  };
}
