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
    // a stream is written once, so each attempt gets a new one
    const streamOf = (attempt: number) => `answer:${user}:${id}:${attempt}` as const;
    if (attempt > 1 && (await isOver(streamOf(attempt - 1)))) return;
    const stream = streamOf(attempt);
    await app.publish(`replies:${user}`, { stream }, { key: id });
    await tokensOf(data.text)
      .pipeTo(app.writable(stream), { signal })
      .catch((error: HalodError) => {
        const wasStopped = error.code === 'ended';
        if (!wasStopped) throw error;
      });
  },
  { concurrency: 20 },
);

/** The user may have stopped an answer after its worker died, and a worker may have died after it finished one. */
async function isOver(stream: string): Promise<boolean> {
  const [last] = (await reader.history(stream, { limit: 1 })).messages;
  return last?.end === true || (last?.end === 'error' && last.data === 'stopped');
}

/** The SDK's own `textStream` ends normally when the model fails, and cancelling it does not stop the model. */
function tokensOf(prompt: string): ReadableStream<string> {
  const request = new AbortController();
  return new ReadableStream({
    async start(tokens) {
      for await (const part of streamText({ model, prompt, abortSignal: request.signal }).fullStream) {
        // readers get the error's text, and a provider's may name your account
        if (part.type === 'error') throw new Error('the model has failed', { cause: part.error });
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
