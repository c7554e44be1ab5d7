/** Answers the questions. Its arguments are the URLs of the nodes. If it dies, another worker begins its answers again. */
import { streamText } from 'ai';
import { connect, type HalodError, publisher } from 'halod/client';
import { model } from './model.js';

const urls = process.argv.slice(2);
const apiKey = process.env['HALOD_API_KEY'];
const app = publisher(urls, { apiKey });
const reader = connect(urls, { apiKey });

const worker = app.consume(
  'answers',
  { match: 'questions:*' },
  async ({ id, user, data }, { signal, attempt }) => {
    const stream = await unusedStream(`answer:${user}:${id}`, attempt);
    if (stream === null) return;
    // opened before the page hears of it, so that the page learns of any failure from here on
    const answer = app.writable(stream, { as: user! });
    try {
      await app.publish(`replies:${user}`, { stream }, { key: id });
      await tokensOf(data.text)
        .pipeTo(answer, { signal })
        .catch((error: HalodError) => {
          const wasStopped = error.code === 'ended';
          if (!wasStopped) throw error;
        });
    } catch (error) {
      // does nothing if the pipe has ended the stream
      await answer.abort('the answer could not be started');
      throw error;
    }
  },
  { concurrency: 20 },
);

/**
 * A stream is written once, so each attempt gets a new one. Resolves with null if no answer is needed: the user may have
 * stopped one after its worker died, and a worker may have died after it finished one.
 */
async function unusedStream(prefix: `answer:${string}`, attempt: number): Promise<`answer:${string}` | null> {
  for (let n = 1; ; n++) {
    const stream = `${prefix}:${n}` as const;
    const { messages } = await reader.history(stream, { limit: 1000 });
    // readers stop at the first end, which other messages may follow after a partition
    const last = messages.find(({ end }) => end) ?? messages.at(-1);
    if (last?.end === true || (last?.end === 'error' && last.data === 'stopped')) return null;
    if (last === undefined && n >= attempt) return stream;
  }
}

/** The SDK's own `textStream` ends normally when the model fails, and cancelling it does not stop the model. */
function tokensOf(prompt: string): ReadableStream<string> {
  const request = new AbortController();
  return new ReadableStream({
    async start(tokens) {
      for await (const part of streamText({ model, prompt, abortSignal: request.signal }).stream) {
        if (part.type === 'error') throw new Error('the model has failed', { cause: part.error });
        const isCut =
          part.type === 'finish' &&
          (part.finishReason === 'other'
            ? !part.rawFinishReason
            : ['error', 'interrupted'].includes(part.finishReason));
        if (isCut || part.type === 'abort') throw new Error('the answer was cut off');
        if (part.type === 'text-delta') tokens.enqueue(part.text);
      }
      tokens.close();
    },
    cancel: () => request.abort(),
  });
}

process.once('SIGTERM', () => app.close().then(() => reader.close()));
await worker.ready();
console.log('ready');
