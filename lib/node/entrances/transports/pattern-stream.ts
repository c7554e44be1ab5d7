/** A pattern as server-sent events or NDJSON. Its session gives it the limits, revocations and drain of any other stream. */
import type { ServerResponse } from 'node:http';
import { setTimeout } from 'node:timers/promises';
import { Batching } from '../../../base/batching.js';
import { StreamPositions } from '../../../core/clients/session/stream-positions.js';
import { HistoryMessage } from '../../../wire/client/codec-json.js';
import { itemsOf, PATTERN_PACE_MS, PATTERN_WAIT_S } from '../../../wire/client/pattern-pages.js';
import type { ServerMessage } from '../../../wire/messages.js';
import type { Allowance } from '../../access/limits/quotas.js';
import {
  bytesPublishedBefore,
  type PatternContext,
  type PatternReading,
  type ReadPage,
  readPage,
  UNSERVED,
} from '../../services/patterns/pages.js';
import { sseBlock, streamFrame } from '../connections/frames.js';
import { StreamConnection, type StreamContext, type StreamRequest } from './stream.js';

const RETRY_MS = 250;

export class PatternEventStream extends StreamConnection {
  readonly #reading: PatternReading;
  readonly #openedAt = Date.now();
  readonly #batching = new Batching();

  constructor(
    response: ServerResponse,
    request: Pick<StreamRequest, 'framing' | 'access'>,
    allowance: Allowance,
    reading: PatternReading<PatternContext & StreamContext>,
  ) {
    const noChannels = { positions: new StreamPositions([]), starts: new Map(), presence: new Map() };
    const start = { after: 'now', hasMismatchedPosition: false, relay: true, movable: false, answersPings: false };
    super(response, { ...request, ...noChannels, ...start }, allowance, reading.context);
    this.#reading = reading;
  }

  get patterns(): readonly string[] {
    return [this.#reading.match];
  }

  /** The session reads the user's own channel, which is not a part of this stream. */
  override entry(): void {}

  override send(message: ServerMessage): void {
    if (!('channel' in message)) super.send(message);
  }

  /** Sends the first page, which follows `after`, and then all others until the stream is closed. */
  async run(after: string, first: ReadPage): Promise<void> {
    const position = after === 'now' ? first.position : after;
    this.#write('subscribed', position, JSON.stringify({ type: 'subscribed', match: this.#reading.match, position }));
    let writtenUpTo = this.#writePage(first, position);
    while (!this.isClosed) {
      if (this.#batching.shouldPause || this.isBehind || this.isInDebt) await setTimeout(PATTERN_PACE_MS);
      if (this.isBehind || this.isInDebt) continue;
      try {
        writtenUpTo = this.#writePage(await readPage(this.#reading, writtenUpTo, PATTERN_WAIT_S * 1_000), writtenUpTo);
      } catch (error) {
        const refusal = this.context.boundary.handleError(error);
        // the client should try another node if this one cannot serve it
        if (refusal.retry && !UNSERVED.has(refusal.code)) await setTimeout(RETRY_MS, undefined, { ref: false });
        else this.closeWith(refusal);
      }
    }
  }

  /** Returns the position after the page. */
  #writePage(page: ReadPage, after: string): string {
    for (const item of itemsOf(page)) {
      if (item instanceof HistoryMessage) this.#write('', item.position, item.json);
      else this.#write('gap', item.position, JSON.stringify({ type: 'gap', ...item }));
    }
    const { position, messages, gap } = page;
    if (messages.length === 0 && !gap && position !== after)
      this.#write('position', position, JSON.stringify({ type: 'position', position }));
    this.#batching.onBatch(messages.length, this.#reading.context.now());
    this.chargeAnswer(bytesPublishedBefore(page, this.#openedAt));
    return position;
  }

  #write(event: string, position: string, json: string): void {
    if (!this.isClosed)
      this.push(streamFrame(this.transport === 'sse' ? sseBlock(event, position, json) : `${json}\n`));
  }
}
