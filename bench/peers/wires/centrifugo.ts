/**
 * Centrifugo: readers use its bidirectional WebSocket in JSON, with one object per line. With recovery, a reader reconnects with
 * its last epoch and offset, and the answer contains what it missed. The publisher POSTs batches to the HTTP API. A channel's
 * messages all use the same connection, and so stay in order. While two requests are under way on it, the next batch grows.
 */
import { PipelinedHttp, post } from './pipelined-http.js';
import type { Endpoint, PublisherLink, Wire } from './wire.js';
import { BatchWriter, WEBSOCKET_HEADER_ROOM } from './writer.js';

/**
 * In a cluster each command waits for Redis, so the commands of a batch run in parallel: 38 µs of server CPU time
 * per delivery, against 50 with 32 connections and one command after another. With one node, 8 connections and one command after
 * another are cheaper: 17 µs against 23. (Measured before batches could grow while requests are under way.)
 */
const CLUSTERED = { connections: 2, isParallel: true } as const;
const ALONE = { connections: 8, isParallel: false } as const;
/** With this many requests under way on a connection, messages wait and form a larger batch, but at most until it is full. */
const UNDER_WAY_MAX = 2;
const BATCH_MAX = 256;
/** Marks a line as a publication. It stands within the first bytes of the line. */
const PUBLICATION = '"pub":{';
const PUSH_HEAD_BYTES_MAX = 64;
/** The offset is within this many bytes at the end of a publication. */
const OFFSET_BYTES_MAX = 40;
/** An `unsubscribe` with this code or a higher one means that the client should subscribe again. */
const RESUBSCRIBE_CODE_MIN = 2_500;

interface Reply {
  readonly error?: { readonly code: number; readonly message: string };
  readonly subscribe?: {
    readonly epoch?: string;
    readonly offset?: number;
    readonly was_recovering?: boolean;
    readonly recovered?: boolean;
    readonly publications?: readonly { readonly offset: number }[];
  };
  readonly push?: { readonly unsubscribe?: { readonly code: number }; readonly disconnect?: unknown };
}

export function centrifugo(recovers: boolean): Wire {
  return {
    reader(link) {
      let epoch: string | undefined;
      let offset = 0;

      function subscribeCommand(): string {
        const from = recovers && epoch !== undefined ? { recover: true, epoch, offset } : {};
        return JSON.stringify({ id: 2, subscribe: { channel: link.channel, ...from } });
      }

      function onReply({ error, subscribe, push }: Reply): void {
        if (error !== undefined) return link.reportProblem(`${error.code} ${error.message}`);
        if ((push?.unsubscribe?.code ?? 0) >= RESUBSCRIBE_CODE_MIN) link.send(subscribeCommand());
        else if (push !== undefined) link.reportProblem(JSON.stringify(push));
        if (subscribe === undefined) return;
        if (subscribe.was_recovering === true && subscribe.recovered !== true) link.reportProblem('not recovered');
        epoch = subscribe.epoch ?? '';
        // after a recovery, the answer's own offset is the one that the reader asked for
        offset = subscribe.publications?.at(-1)?.offset ?? subscribe.offset ?? 0;
        link.ready();
      }

      return {
        upgrade: () => ({ path: '/connection/websocket' }),
        opened: () => link.send(`{"id":1,"connect":${JSON.stringify({ token: link.token })}}\n${subscribeCommand()}`),
        message(data, start, end) {
          link.deliver(data, start, end);
          const frame = data.subarray(start, end);
          for (let at = 0; at < frame.length;) {
            const newline = frame.indexOf('\n', at);
            const stop = newline < 0 ? frame.length : newline;
            const isPublication = frame.subarray(at, Math.min(at + PUSH_HEAD_BYTES_MAX, stop)).includes(PUBLICATION);
            if (stop - at === 2)
              link.send('{}'); // ping and pong are both `{}`
            else if (!isPublication) onReply(JSON.parse(frame.toString('utf8', at, stop)) as Reply);
            else if (recovers)
              offset = Number(/"offset":(\d+)\D*$/.exec(frame.toString('latin1', stop - OFFSET_BYTES_MAX, stop))![1]);
            at = stop + 1;
          }
        },
      };
    },

    publisher(link, endpoints) {
      const { connections, isParallel } = endpoints.length > 1 ? CLUSTERED : ALONE;
      const posters = Array.from({ length: connections }, () => new BatchPoster(link, endpoints[0]!, isParallel));
      link.ready();
      return {
        add: (id, channel, payload) => posters[channel % connections]!.add(id, link.channels[channel]!, payload),
        flush() {
          for (const poster of posters) poster.flush();
        },
      };
    },

    request: (channel, payload) => ({ path: '/api/publish', body: `{"channel":"${channel}","data":${payload}}` }),
  };
}

/**
 * One connection. The server handles its batches one after another. To keep the order of messages, a batch with parallel commands
 * has at most one message per channel: the n-th message of a channel since the previous request goes into the n-th batch.
 */
class BatchPoster {
  readonly #http: PipelinedHttp<readonly number[]>;
  readonly #batches: { readonly commands: BatchWriter; ids: number[] }[] = [];
  /** By channel, the messages added since the previous request. */
  readonly #counts = new Map<string, number>();
  readonly #isParallel: boolean;
  readonly #path: string;
  #underWay = 0;
  /** `flush` was called while too many requests were under way. */
  #isFlushDue = false;

  constructor(link: PublisherLink, endpoint: Endpoint, isParallel: boolean) {
    this.#isParallel = isParallel;
    this.#path = endpoint.apiKey === undefined ? '/api/batch' : `/api/batch?api_key=${endpoint.apiKey}`;
    const onAnswer = (ids: readonly number[], status: number, body: string) => {
      const hasErrors = status === 200 && body.includes('"error"');
      const replies = hasErrors ? (JSON.parse(body) as { replies: readonly Reply[] }).replies : [];
      for (const [index, id] of ids.entries()) {
        const error = status === 200 ? replies[index]?.error : { code: 'HTTP', message: status };
        if (error === undefined) link.acked(id);
        else link.refused(id, `${error.code} ${error.message}`);
      }
      this.#underWay--;
      if (this.#isFlushDue) this.flush();
    };
    this.#http = new PipelinedHttp(endpoint, onAnswer, link.reportProblem);
  }

  add(id: number, channel: string, payload: Buffer): void {
    const index = this.#isParallel ? (this.#counts.get(channel) ?? 0) : 0;
    this.#counts.set(channel, index + 1);
    this.#batches[index] ??= { commands: new BatchWriter(16 * 1024), ids: [] };
    const { commands, ids } = this.#batches[index];
    commands.addText(ids.length === 0 ? `{"parallel":${this.#isParallel},"commands":[` : ',');
    commands.addMessage(`{"publish":{"channel":"${channel}","data":`, payload, '}}');
    ids.push(id);
    if (ids.length === BATCH_MAX) this.#send();
  }

  flush(): void {
    this.#isFlushDue = this.#underWay >= UNDER_WAY_MAX;
    if (!this.#isFlushDue) this.#send();
  }

  #send(): void {
    this.#counts.clear();
    for (const batch of this.#batches) {
      if (batch.ids.length === 0) break;
      batch.commands.addText(']}');
      const body = batch.commands.take().subarray(WEBSOCKET_HEADER_ROOM);
      this.#http.write(Buffer.concat([Buffer.from(post(this.#path, body)), body]), [batch.ids]);
      batch.ids = [];
      this.#underWay++;
    }
  }
}
