/**
 * A mock model. It counts to the number in the question, or to 100, and fails if it is asked to. For a real model, install its
 * provider for the AI SDK, and export that model instead.
 */
import type { LanguageModel } from 'ai';
import { MockLanguageModelV3, simulateReadableStream } from 'ai/test';

const TOKEN_DELAY_MS = 50;

export const model: LanguageModel = new MockLanguageModelV3({
  async doStream({ prompt }) {
    const question = JSON.stringify(prompt);
    if (question.includes('fail')) throw new Error('asked to fail');
    const length = Number(/\d{1,4}/.exec(question)?.[0] ?? 100);
    const id = 'text';
    const tokens = Array.from({ length }, (_, i) => ({ type: 'text-delta' as const, id, delta: `${i + 1} ` }));
    const usage = {
      inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
      outputTokens: { total: length, text: length, reasoning: 0 },
    };
    const finish = { type: 'finish', finishReason: { unified: 'stop', raw: 'stop' }, usage } as const;
    const chunks = [{ type: 'text-start', id } as const, ...tokens, { type: 'text-end', id } as const, finish];
    return { stream: simulateReadableStream({ chunks, chunkDelayInMs: TOKEN_DELAY_MS }) };
  },
});
