/** One instance of the README's app, with routes that publish and stream, and a worker. It prints what the worker gets. */
import { setTimeout as pause } from 'node:timers/promises';
import express from 'express';
import { z } from 'zod';
import { type CreateNodeOptions, createNode } from '../../lib/index.js';

export interface InstanceSetup {
  readonly host: string;
  readonly port: number;
  readonly options: Pick<CreateNodeOptions, 'seeds' | 'deployment' | 'data' | 'slots' | 'apiKey' | 'clusterSecret'>;
}

const JOB_MS = 1_000;
const CHUNK_MS = 500;

const { host, port, options }: InstanceSetup = JSON.parse(process.argv[2]!);
const channels = { 'room:*': { schema: z.object({ text: z.string() }) } };
const app = express().use(express.json());
const server = app.listen(port, host);
const halod = await createNode({
  server,
  channels,
  anonymous: ['room:*', 'answer:*'],
  data: false,
  ...options,
});

app.post('/publish', async ({ body: { channel, data, key } }, res) => {
  await halod.publish(channel, data, { key }).then(
    () => res.end(),
    (error: Error) => res.status(500).end(error.message),
  );
});

// The answer outlives its request, so only halod can make the process wait for it.
app.post('/answer', ({ body: { channel, chunks } }, res) => {
  const answer = new ReadableStream<string>({
    async pull(controller) {
      await pause(CHUNK_MS);
      controller.enqueue(chunks.shift());
      if (chunks.length === 0) controller.close();
    },
  });
  answer.pipeTo(halod.writable(channel)).catch((error: Error) => console.error(`${channel}: ${error.message}`));
  res.end();
});

halod.consume('jobs', { match: 'job:*' }, ({ channel }) => pause(JOB_MS).then(() => console.log(`done ${channel}`)), {
  concurrency: 20,
  onGap: ({ reason }) => console.log(`gap ${reason}`),
});
