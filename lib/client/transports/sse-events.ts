/** Parses server-sent events from a stream of bytes, however the bytes are split. */

interface SseEvent {
  readonly event: string;
  readonly data: string;
}

/** Maximum characters of one event, far more than nodes send. */
const EVENT_CHARS_MAX = 4 * 1_024 * 1_024;

export class SseParser {
  readonly #decoder = new TextDecoder();
  #rest = '';

  /** Returns the events that are complete now. @throws RangeError if an event is too long */
  push(bytes: Uint8Array): SseEvent[] {
    const blocks = (this.#rest + this.#decoder.decode(bytes, { stream: true })).split(/\r?\n\r?\n/);
    this.#rest = blocks.pop()!;
    if (this.#rest.length > EVENT_CHARS_MAX) throw new RangeError('an event is too long');
    return blocks.flatMap(eventIn);
  }
}

/** The event in a block, or none if the block has no data, only comments that keep the stream alive. */
function eventIn(block: string): SseEvent[] {
  let event = '';
  const data: string[] = [];
  for (const line of block.split(/\r?\n/)) {
    const [, name, value = ''] = /^(event|data)(?:: ?(.*))?$/s.exec(line) ?? [];
    if (name === 'event') event = value;
    else if (name === 'data') data.push(value);
  }
  return data.length === 0 ? [] : [{ event, data: data.join('\n') }];
}
