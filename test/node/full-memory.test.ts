import test from 'ava';
import { call, startNode } from './running.js';

test('a node whose memory for history is full warns once, and stays at the limit', async (t) => {
  const historyMemory = 16 * 2 ** 20;
  const node = await startNode(t, { historyMemory });
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  const data = '.'.repeat(50_000);
  await Promise.all(Array.from({ length: 300 }, (_, i) => node.publish(`answer:${i}`, data)));
  t.deepEqual(warnings, []);
  for (let i = 300; i < 400; i++) await node.publish(`answer:${i}`, data);
  t.is(warnings.length, 1);
  t.regex(warnings[0]!, /history-?memory.* is full/i);
  const { bytes, totalBytes } = node.core.channels.stats();
  t.is(Number(/^halod_history_bytes (\d+)$/m.exec((await call(node, '/metrics')).body)![1]), totalBytes);
  t.true(bytes <= historyMemory && bytes > 0.99 * historyMemory, `${bytes} bytes`);
  t.like(await node.history('answer:0'), { messages: [], gap: true });
});
