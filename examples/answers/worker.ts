/** Answers the questions. Its arguments are the URLs of the nodes. If it dies, another worker begins its answers again. */
import { streamText } from 'ai';
import { type HalodError, publisher } from 'halod/client';
import { model } from './model.js';

const app = publisher(process.argv.slice(2), { apiKey: process.env['HALOD_API_KEY'] });

const worker = app.consume(
  'answers',
  { match: 'questions:*' },
  async ({ id, user, data }, { signal }) => {
    // a stream is written once, so each attempt gets a new one
    const stream = `answer:${user}:${crypto.randomUUID()}` as const;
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

/** The SDK's own `textStream` ends normally when the model fails, and cancelling it does not stop the model. */
function tokensOf(prompt: string): ReadableStream<string> {
  const request = new AbortController();
  return new ReadableStream({
    async start(tokens) {
      for await (const part of streamText({ model, prompt, abortSignal: request.signal, onError: () => {} })
        .fullStream) {
        if (part.type === 'error') throw part.error;
        if (part.type === 'text-delta') tokens.enqueue(part.text);
      }
      tokens.close();
    },
    cancel: () => request.abort(),
  });
}

process.once('SIGTERM', () => app.close());
await worker.ready();
console.log('ready');
