/**
 * NATS JetStream, used like the vendor's ordered consumers: one ephemeral push consumer per reader, without acknowledgements,
 * with a heartbeat each second. After a skipped message or 3 s of silence, a reader creates a new consumer that starts after
 * the last message it received. The publisher gets a PubAck per message.
 */
import { CONNECT, NatsParser, natsPublisher } from './nats.js';
import { channelNumber, type ReaderLink, type Wire } from './wire.js';
import { BatchWriter } from './writer.js';

export const STREAM = 'U';
/** After this many missed heartbeats, a reader creates a new consumer. */
const MISSED_HEARTBEATS_MAX = 3;
const SECOND_NS = 1_000_000_000;

/** The name of the stream that holds a channel, and the first token of its subjects. */
export function streamOf(channel: number, streams = 1): { readonly name: string; readonly prefix: string } {
  const suffix = channel % streams || '';
  return { name: `${STREAM}${suffix}`, prefix: `u${suffix}` };
}

/** The request for a consumer that starts after this sequence number of the stream, or with new messages if that is -1. */
function consumerRequest(link: ReaderLink, inbox: string, after: number): string {
  const { name, prefix } = streamOf(channelNumber(link.channel), link.shards);
  const config = {
    deliver_subject: inbox,
    filter_subject: `${prefix}.${link.channel}`,
    ack_policy: 'none',
    max_deliver: 1,
    idle_heartbeat: heartbeatSeconds(link) * SECOND_NS,
    inactive_threshold: 5 * SECOND_NS,
    mem_storage: true,
    num_replicas: 1,
    ...(after >= 0 ? { deliver_policy: 'by_start_sequence', opt_start_seq: after + 1 } : { deliver_policy: 'new' }),
  };
  const request = JSON.stringify({ stream_name: name, config });
  return `PUB $JS.API.CONSUMER.CREATE.${name} r.${inbox} ${request.length}\r\n${request}\r\n`;
}

/** Shards are only set under CPU quotas, where no server fails, and a slow one must not be mistaken for a dead one. */
function heartbeatSeconds({ shards }: ReaderLink): number {
  return shards === undefined ? 1 : 5;
}

export const jetstream: Wire = {
  reader(link) {
    /** Setting `silentSeconds` to this makes the reader create a new consumer within a second. */
    const silentSecondsMax = MISSED_HEARTBEATS_MAX * heartbeatSeconds(link);
    /** Counts the consumers of this reader. */
    let generation = 0;
    /** Stream sequence up to which this reader has all messages; -1 before the first consumer was created. */
    let lastStreamSequence = -1;
    /** Consumer sequence of the newest message from the current consumer. */
    let lastConsumerSequence = 0;
    let silentSeconds = 0;

    /** Subscription 2 · generation receives the messages, and 2 · generation + 1 the answer to this request. */
    function createConsumer(): void {
      generation++;
      lastConsumerSequence = 0;
      silentSeconds = 0;
      const inbox = `d.${link.kind}.${link.reader}.${generation}`;
      const unsubscribe = generation > 1 ? `UNSUB ${2 * generation - 2}\r\nUNSUB ${2 * generation - 1}\r\n` : '';
      link.send(
        `${unsubscribe}SUB ${inbox} ${2 * generation}\r\nSUB r.${inbox} ${2 * generation + 1}\r\n` +
          consumerRequest(link, inbox, lastStreamSequence),
      );
    }

    function onCreated(text: string): void {
      const answer = JSON.parse(text) as { error?: unknown; delivered?: { stream_seq: number } };
      // the stream has no leader at the moment, so try again
      if (answer.error !== undefined) silentSeconds = silentSecondsMax;
      else {
        if (lastStreamSequence < 0) lastStreamSequence = answer.delivered?.stream_seq ?? 0;
        link.ready();
      }
    }

    const parser = new NatsParser({
      onLine(line) {
        if (line === 'PING') link.send('PONG\r\n');
        else if (line.startsWith('-ERR')) link.reportProblem(line);
      },
      onMessage(head, data, start, end) {
        const [kind, , sid, reply] = head.split(' ');
        if (Number(sid) >> 1 !== generation) return;
        if (Number(sid) % 2 === 1) {
          if (kind === 'MSG') onCreated(data.toString('utf8', start, end));
          else silentSeconds = silentSecondsMax; // HMSG: no server handles such requests at the moment
          return;
        }
        silentSeconds = 0;
        if (kind === 'HMSG') return; // a heartbeat
        // $JS.ACK.<stream>.<consumer>.<delivered>.<stream sequence>.<consumer sequence>.<time>.<pending>
        const [streamSequence, consumerSequence] = reply!.split('.').slice(5).map(Number);
        if (consumerSequence !== lastConsumerSequence + 1) return createConsumer();
        lastConsumerSequence = consumerSequence;
        lastStreamSequence = streamSequence!;
        link.deliver(data, start, end);
      },
    });
    return {
      upgrade: () => ({ path: '/' }),
      opened() {
        link.send(CONNECT);
        createConsumer();
      },
      message: (data, start, end) => parser.push(data, start, end),
      closed: () => parser.reset(),
      everySecond() {
        if (++silentSeconds > silentSecondsMax) createConsumer();
      },
    };
  },

  publisher(link, [endpoint]) {
    const subjects = link.channels.map((name, channel) => `${streamOf(channel, link.shards).prefix}.${name}`);
    const batch = new BatchWriter();
    const connection = natsPublisher(link, endpoint!, 'SUB acks.* 1\r\n', {
      onLine: () => {},
      onMessage(head, data, start, end) {
        // `MSG acks.<id> 1 <bytes>`
        const id = Number(head.slice(head.indexOf('.') + 1).split(' ', 1)[0]);
        const text = data.toString('latin1', start, end);
        if (text.includes('"seq"')) link.acked(id);
        else link.refused(id, text);
      },
    });
    return {
      add(id, channel, payload) {
        batch.addMessage(`PUB ${subjects[channel]} acks.${id} ${payload.length}\r\n`, payload, '\r\n');
      },
      flush: () => connection.send(batch),
    };
  },
};
