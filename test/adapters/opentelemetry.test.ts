/** Spans of messages. The id of a message carries its trace to other nodes. */
import { context, ROOT_CONTEXT, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  type ReadableSpan,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node';
import test from 'ava';
import { traceNode } from '../../lib/adapters/opentelemetry/index.js';
import type { WireMessage } from '../../lib/index.js';
import { startCluster, startNode, until, within } from '../node/running.js';

// All tests need the global context manager. `register` also sets a global tracer, but each test has its own, or none.
// The provider is global, so this file runs in a worker of its own.
new NodeTracerProvider().register();
trace.disable();

function startTracing() {
  const exporter = new InMemorySpanExporter();
  const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
  const endedSpans = (name: string): ReadableSpan[] => exporter.getFinishedSpans().filter((span) => span.name === name);
  return { tracer: provider.getTracer('test'), endedSpans };
}

test('one trace covers a message from the request that publishes it to the listener on another node', async (t) => {
  const { tracer, endedSpans } = startTracing();
  const [first, second] = (await startCluster(t, 2)).map((node) => traceNode(node, tracer));
  const subscription = second!.subscribe('room:1');
  subscription.on('message', () => tracer.startSpan('store').end());
  await within(new Promise((resolve) => subscription.once('subscribed', resolve)), 'the subscription');

  const request = tracer.startSpan('request');
  const { id } = await context.with(trace.setSpan(ROOT_CONTEXT, request), () => first!.publish('room:1', 'hi'));
  await until(() => endedSpans('deliver').length === 1);

  const [publish, deliver, store] = ['publish', 'deliver', 'store'].map((name) => endedSpans(name)[0]!);
  t.is(publish!.parentSpanContext?.spanId, request.spanContext().spanId);
  t.is(deliver!.parentSpanContext?.spanId, publish!.spanContext().spanId);
  t.is(deliver!.links[0]?.context.spanId, publish!.spanContext().spanId);
  t.is(store!.parentSpanContext?.spanId, deliver!.spanContext().spanId);
  t.deepEqual([publish!.kind, deliver!.kind], [SpanKind.PRODUCER, SpanKind.CONSUMER]);
  for (const span of [publish!, deliver!]) {
    t.is(span.spanContext().traceId, request.spanContext().traceId);
    t.is(span.attributes['messaging.message.id'], id);
    t.is(span.attributes['messaging.destination.name'], 'room:1');
  }
});

test('if the app chooses the id of a message, the message keeps it, and its delivery begins a new trace', async (t) => {
  const { tracer, endedSpans } = startTracing();
  const node = traceNode(await startNode(t), tracer);
  const subscription = node.subscribe('room:1', { after: 'start' });
  const arrived = new Promise<WireMessage>((resolve) => subscription.once('message', resolve));
  await node.publish('room:1', 'hi', { id: 'order-7' });
  t.is((await within(arrived, 'the message')).id, 'order-7');
  await until(() => endedSpans('deliver').length === 1);
  t.is(endedSpans('deliver')[0]!.parentSpanContext, undefined);
  t.deepEqual(endedSpans('deliver')[0]!.links, []);
});

test('a publish that is refused ends its span with the error', async (t) => {
  const { tracer, endedSpans } = startTracing();
  const node = traceNode(await startNode(t), tracer);
  await t.throwsAsync(node.publish('', 'hi'), { name: 'HalodError' });
  t.is(endedSpans('publish')[0]!.status.code, SpanStatusCode.ERROR);
});

test('without an SDK, two messages that are published within one span are both stored', async (t) => {
  const node = traceNode(await startNode(t));
  const request = { traceId: '1'.repeat(32), spanId: '2'.repeat(16), traceFlags: 1 };
  await context.with(trace.setSpanContext(ROOT_CONTEXT, request), async () => {
    // if both ids came from this span, the second would count as a repetition
    for (const text of ['one', 'two']) await node.publish('room:1', text);
  });
  const { messages } = await node.history('room:1');
  t.deepEqual(
    messages.map(({ data }) => data),
    ['one', 'two'],
  );
});
