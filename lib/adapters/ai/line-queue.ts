/** The lines of an answer that wait for one consumer. Waiting deltas are joined, which saves bytes in the nodes and renders in a page. */
import type { AnswerLine } from './format.js';

export class LineQueue {
  readonly #lines: AnswerLine[] = [];
  #failure: Error | undefined;
  #wake: (() => void) | undefined;

  push(line: AnswerLine): void {
    if (this.#failure) return;
    const last = this.#lines.at(-1);
    const joined = last && join(last, line);
    if (joined) this.#lines.pop();
    this.#lines.push(joined ?? line);
    this.#wake?.();
  }

  /** The consumer gets the first error, after the lines that came before it. */
  fail(error: Error): void {
    this.#failure ??= error;
    this.#wake?.();
  }

  /** Waits for at least one line. */
  async take(max = Number.POSITIVE_INFINITY): Promise<AnswerLine[]> {
    while (this.#lines.length === 0) {
      if (this.#failure) throw this.#failure;
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    return this.#lines.splice(0, max);
  }
}

function join(a: AnswerLine, b: AnswerLine): AnswerLine | undefined {
  if ((a.type === 'text-delta' || a.type === 'reasoning-delta') && b.type === a.type && b.id === a.id)
    return b.providerMetadata ? undefined : { ...a, delta: a.delta + b.delta };
  if (a.type === 'tool-input-delta' && b.type === a.type && b.toolCallId === a.toolCallId)
    return { ...a, inputTextDelta: a.inputTextDelta + b.inputTextDelta };
  return undefined;
}
