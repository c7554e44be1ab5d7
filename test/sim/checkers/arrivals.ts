/**
 * Checks what readers get first who arrive at any moment, for example in the second after a crash. They read channels whose
 * writing is finished, so the right answer is known exactly. The simulator and the torture run share these channels.
 */
import { hasContent, type KindFields } from '../../../lib/wire/message-kind.js';

/** One call of an app. It waits for the answer before it makes the next, and repeats a call whose result it does not know. */
export type WritingStep =
  | { readonly do: 'publish'; readonly id: string; readonly data: string }
  | { readonly do: 'end'; readonly id: string }
  /** `target`: the id of the message to delete, or null for all. */
  | { readonly do: 'delete'; readonly target: string | null };

export interface ChannelScript {
  readonly steps: readonly WritingStep[];
  /** The data of the messages that are left afterwards. */
  readonly left: readonly string[];
}

const LETTERS = [...'abcdef'];
const write = (prefix = ''): WritingStep[] => LETTERS.map((id) => ({ do: 'publish', id, data: prefix + id }));
const END: WritingStep = { do: 'end', id: 'end' };

export const CHANNEL_SCRIPTS: readonly ChannelScript[] = [
  { steps: write(), left: LETTERS },
  { steps: [...write(), END], left: LETTERS },
  { steps: [...write(), { do: 'delete', target: 'e' }], left: [...'abcdf'] },
  { steps: [...write('old '), { do: 'delete', target: null }, ...write()], left: LETTERS },
  { steps: [...write('old '), END, { do: 'delete', target: null }, ...write(), END], left: LETTERS },
];

/** `last answer`: the position in the answer to the last step. `history`: a query instead of a subscription. */
export const ARRIVAL_STARTS = ['now', 'last-3', 'start', 'last answer', 'history'] as const;
export type ArrivalStart = (typeof ARRIVAL_STARTS)[number];

/** What one reader has seen of a channel whose script is finished. */
export class Arrival {
  readonly start: ArrivalStart;
  readonly #expected: readonly string[];
  readonly #seen: string[] = [];
  #hasStarted = false;

  constructor({ steps, left }: ChannelScript, start: ArrivalStart) {
    this.start = start;
    const messages = start === 'last-3' ? left.slice(-3) : start === 'start' || start === 'history' ? left : [];
    this.#expected = steps.at(-1) === END ? [...messages, 'end'] : messages;
  }

  /** The node has answered: with `subscribed`, or with a page of history. */
  onStart(hasEnded: boolean): void {
    this.#hasStarted = true;
    if (hasEnded) this.#seen.push('end');
  }

  onMessage(message: KindFields & { readonly data: unknown }): void {
    if (hasContent(message)) this.#seen.push(String(message.data));
    if (message.end !== undefined) this.#seen.push('end');
  }

  onGap(): void {
    this.#seen.push('gap');
  }

  get isComplete(): boolean {
    return this.#hasStarted && this.#seen.length >= this.#expected.length;
  }

  /** What is wrong; null if nothing is. `wasCutShort`: the connection ended, so the reader may lack the rest. */
  judge(wasCutShort: boolean): string | null {
    const expected = wasCutShort ? this.#expected.slice(0, this.#seen.length) : this.#expected;
    if (this.#seen.join() === expected.join() && (this.#hasStarted || wasCutShort)) return null;
    const got = this.#hasStarted ? `[${this.#seen.join(' ')}]` : 'no answer';
    return `from ${this.start} got ${got} instead of [${this.#expected.join(' ')}]`;
  }
}
