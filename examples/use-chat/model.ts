/**
 * A mock model and its tools. It calls a tool that the question names, and counts to the number in the question. With "cut", its
 * response just ends. For a real model, install its provider for the AI SDK, and export that model instead.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { jsonSchema, type LanguageModel, type ToolSet } from 'ai';
import { MockLanguageModelV3 } from 'ai/test';

type Call = Parameters<MockLanguageModelV3['doStream']>[0];
type Part = Awaited<ReturnType<MockLanguageModelV3['doStream']>>['stream'] extends ReadableStream<infer P> ? P : never;

const TOKEN_DELAY_MS = 100;
const inputSchema = jsonSchema({ type: 'object' });
const usage = {
  inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 0, text: 0, reasoning: 0 },
};

export const tools: ToolSet = {
  search: { inputSchema, execute: () => 'x'.repeat(1_500_000) },
  pay: { inputSchema, needsApproval: true, execute: () => 'paid' },
  // the page runs this one
  locate: { inputSchema },
};

async function* respond({ prompt, abortSignal }: Call): AsyncGenerator<Part> {
  const [first] = prompt.findLast((message) => message.role === 'user')!.content;
  const question = first?.type === 'text' ? first.text : '';
  console.log(`asked: ${question}`);
  abortSignal?.addEventListener('abort', () => console.log(`cancelled: ${question}`));
  const id = crypto.randomUUID();
  const toolName = Object.keys(tools).find((name) => question.includes(name));
  if (toolName && prompt.at(-1)!.role === 'user') {
    yield { type: 'reasoning-start', id };
    yield { type: 'reasoning-delta', id, delta: 'I need a tool.' };
    yield { type: 'reasoning-end', id };
    yield { type: 'tool-call', toolCallId: id, toolName, input: '{}' };
    yield { type: 'finish', finishReason: { unified: 'tool-calls', raw: 'tool-calls' }, usage };
    return;
  }
  yield { type: 'text-start', id };
  for (let n = 1; n <= Number(/\d{1,4}/.exec(question)?.[0] ?? 100); n++) {
    await sleep(TOKEN_DELAY_MS, undefined, { signal: abortSignal });
    yield { type: 'text-delta', id, delta: `${n} ` };
  }
  if (question.includes('cut')) return;
  yield { type: 'text-end', id };
  yield { type: 'finish', finishReason: { unified: 'stop', raw: 'stop' }, usage };
}

export const model: LanguageModel = new MockLanguageModelV3({
  async doStream(call) {
    const parts = respond(call);
    const stream = new ReadableStream<Part>({
      async pull(controller) {
        const { done, value } = await parts.next();
        if (done) controller.close();
        else controller.enqueue(value);
      },
    });
    return { stream };
  },
});
