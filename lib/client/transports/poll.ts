/**
 * Long-poll: one request after another, each for all channels and from their current positions. It is the slowest transport,
 * but works wherever HTTP does.
 */

import { isStartWord } from '../../wire/after.js';
import type { After, GapReason, ServerMessage, WireMessage } from '../../wire/client.js';
import { CLOSED_ABNORMALLY } from '../../wire/errors.js';
import { formatPosition, type Position, parseStreamPosition } from '../../wire/position.js';
import { HttpTransport, inBatches } from './http-transport.js';
import { decodeData } from './json.js';
import type { TransportConnection, TransportContext, TransportEvents } from './transport.js';

export function openPoll(url: string, events: TransportEvents, context: TransportContext): TransportConnection {
  return new PollTransport(url, events, context);
}

interface PollAnswer {
  readonly messages: readonly WireMessage[];
  readonly position: string;
  readonly presence?: readonly ServerMessage[];
  readonly gaps?: readonly { readonly channel: string; readonly reason: GapReason }[];
  /** Channels that have ended, if the client already has all their messages. */
  readonly ended?: readonly string[];
}

/** How long the node holds a request while there are no messages. */
const POLL_WAIT_S = 25;

class PollTransport extends HttpTransport {
  /** The position of each channel; a word such as `now` until the node has sent one. */
  readonly #positions = new Map<string, After>();
  /** Channels for which the core has received `subscribed`. */
  readonly #active = new Set<string>();
  #abort: AbortController | undefined;
  #isRestartPlanned = false;
  #answeredAt = performance.now();

  protected subscribe(channel: string, after: After): void {
    this.#positions.set(channel, after);
    this.#active.delete(channel);
    this.#restart();
  }

  protected unsubscribe(channel: string): void {
    this.#active.delete(channel);
    if (this.#positions.delete(channel)) this.#restart();
  }

  protected reopen(): void {
    this.#restart();
  }

  protected stopReading(): void {
    this.#abort?.abort();
    this.#abort = undefined;
  }

  protected get isAlive(): boolean {
    return this.#positions.size === 0 || performance.now() - this.#answeredAt < 2 * POLL_WAIT_S * 1_000;
  }

  /** Aborts the current poll and starts a new one. No message is lost, because the position has not changed. */
  #restart(): void {
    this.#abort?.abort();
    if (this.#isRestartPlanned) return;
    this.#isRestartPlanned = true;
    queueMicrotask(() => {
      this.#isRestartPlanned = false;
      if (this.isClosed) return;
      this.#abort = new AbortController();
      void this.#run(this.#abort.signal);
    });
  }

  async #run(signal: AbortSignal): Promise<void> {
    try {
      // first get positions for the channels that have none, from polls that do not wait for messages
      for (const from of new Set([...this.#positions.values()].filter(isStartWord))) {
        const channels = [...this.#positions].filter(([, after]) => after === from).map(([channel]) => channel);
        for (const batch of inBatches(channels)) await this.#poll(batch, from, 0, signal);
      }
      while (!signal.aborted && this.#positions.size > 0) {
        const batches = inBatches([...this.#positions.keys()]);
        // if there are too many channels for one request, poll the batches in turn, with short waits
        const waitS = batches.length === 1 ? POLL_WAIT_S : 1;
        // only the first answer makes a subscription active, so no poll waits until all are
        const isStarting = this.#active.size < this.#positions.size;
        for (const batch of batches) await this.#poll(batch, 'position', isStarting ? 0 : waitS, signal);
      }
    } catch (error) {
      if (!signal.aborted) this.fail(CLOSED_ABNORMALLY, (error as Error).message);
    }
  }

  async #poll(channels: readonly string[], from: string, waitS: number, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return;
    const url = this.urlToRead('/v1/poll', channels, from, ['wait', waitS]);
    const response = await this.request(url, {}, signal);
    if (!response.ok) {
      // request each alone, without a wait, to find out which one is refused
      for (const channel of await this.onRefusal(channels, response, signal))
        await this.#poll([channel], from, 0, signal);
      return;
    }
    const answer = this.context.parseJson(await response.text()) as PollAnswer;
    if (signal.aborted) return;
    this.rememberNode(response);
    this.#answeredAt = performance.now();
    this.events.onWorking();
    const positions = parseStreamPosition(answer.position, this.withOwnChannel(channels));
    if (positions === undefined) throw new Error('the answer belongs to other channels');
    this.#deliverAnswer(answer, positions, channels, from);
    for (const message of answer.presence ?? []) this.deliver(message);
    for (const channel of channels) {
      // the core has unsubscribed meanwhile, or subscribed from another position
      if (!this.#active.has(channel)) continue;
      const position = formatPosition(positions.get(channel)!);
      this.#positions.set(channel, position);
      this.deliver({ type: 'position', channel, position });
    }
  }

  /** Delivers what a WebSocket would: `subscribed` for new channels, then gaps, then messages. */
  #deliverAnswer(
    answer: PollAnswer,
    positions: ReadonlyMap<string, Position>,
    channels: readonly string[],
    from: string,
  ): void {
    for (const channel of channels) {
      // a poll that does not wait does not report the end, so a later one may be the first to do so
      const ended = answer.ended?.includes(channel) ?? false;
      if ((this.#active.has(channel) && !ended) || !this.#positions.has(channel)) continue;
      this.#active.add(channel);
      const hasMessage = answer.messages.some((message) => message.channel === channel);
      // the position before the channel's messages; if it has none, that of the answer, but for `start` the beginning
      const position = from !== 'start' && !hasMessage ? positions.get(channel)! : this.positionOf(channel);
      this.deliver({
        type: 'subscribed',
        channel,
        position: formatPosition(position),
        recovered: !answer.gaps?.some((gap) => gap.channel === channel),
        ended,
      });
    }
    // every answer includes the user's own channel, but only the requests that were made for it may deliver it
    for (const { channel, reason } of answer.gaps ?? []) {
      if (!channels.includes(channel)) continue;
      // the gap comes before this answer's messages, so it has the position from before the request, without lost logs
      const remaining = [...this.positionOf(channel)].filter(([log]) => positions.get(channel)?.has(log));
      this.deliver({ type: 'gap', channel, reason, position: formatPosition(new Map(remaining)) });
    }
    for (const message of answer.messages) {
      if (channels.includes(message.channel)) this.deliver({ type: 'message', ...decodeData(message) });
    }
  }

  protected resumeAfter(channel: string): After | undefined {
    return this.#positions.get(channel);
  }
}
