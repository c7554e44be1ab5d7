/**
 * `import { traceNode } from 'halod/opentelemetry'`: a span for each message that the app publishes, and one for each delivery to
 * a subscription of the app, on any node. The message's id names the span that published it, so no extra field is needed.
 */
import {
  context,
  isSpanContextValid,
  ROOT_CONTEXT,
  type Span,
  type SpanContext,
  SpanKind,
  SpanStatusCode,
  type Tracer,
  trace,
} from '@opentelemetry/api';
import type { AppSubscription, Node, WireMessage } from '../../index.js';
import { checkVersions } from '../../libraries/versions.js';

checkVersions('@opentelemetry/api');

/** The id of a traced message has the format of the header `traceparent` in W3C Trace Context. */
const TRACE_PARENT = /^00-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})$/;

/**
 * Adds tracing to a node, and returns the same node. From then on, each `node.publish` has a span `publish`, with a
 * child `deliver` for each subscription of your servers. The default tracer is `trace.getTracer('halod')`.
 * @example
 * ```ts
 * import { createNode } from 'halod';
 * import { traceNode } from 'halod/opentelemetry';
 *
 * const node = traceNode(await createNode({ port: 7400 }));
 * ```
 */
export function traceNode(node: Node, tracer: Tracer = trace.getTracer('halod')): Node {
  const publish = node.publish.bind(node);
  const subscribe = node.subscribe.bind(node);
  node.publish = (channel, data, options) => {
    const activeSpan = trace.getSpanContext(context.active());
    const spanOptions = { kind: SpanKind.PRODUCER, attributes: attributesOf('publish', 'send', channel) };
    return tracer.startActiveSpan('publish', spanOptions, async (span) => {
      try {
        const result = await publish(channel, data, { ...idFor(span.spanContext(), activeSpan), ...options });
        span.setAttribute('messaging.message.id', result.id);
        return result;
      } catch (error) {
        recordError(span, error);
        throw error;
      } finally {
        span.end();
      }
    });
  };
  node.subscribe = <D>(channel: string, options?: Parameters<Node['subscribe']>[1]) => {
    const subscription = subscribe<D>(channel, options);
    traceSubscription(subscription, tracer);
    return subscription;
  };
  return node;
}

/** Listeners run within the span of the message that they get. */
function traceSubscription(subscription: AppSubscription, tracer: Tracer): void {
  const emit = subscription.emit.bind(subscription) as (event: unknown, ...values: unknown[]) => boolean;
  subscription.emit = (event: unknown, ...values: unknown[]): boolean => {
    if (event !== 'message') return emit(event, ...values);
    const { id, channel } = values[0] as WireMessage;
    const publishSpan = publishSpanOf(id);
    const spanOptions = {
      kind: SpanKind.CONSUMER,
      attributes: { ...attributesOf('deliver', 'process', channel), 'messaging.message.id': id },
      links: publishSpan === null ? [] : [{ context: publishSpan }],
    };
    const parent = publishSpan === null ? ROOT_CONTEXT : trace.setSpanContext(ROOT_CONTEXT, publishSpan);
    return tracer.startActiveSpan('deliver', spanOptions, parent, (span) => {
      try {
        return emit(event, ...values);
      } catch (error) {
        recordError(span, error);
        throw error;
      } finally {
        span.end();
      }
    });
  };
}

/**
 * Without an SDK, `startActiveSpan` creates no span but returns the active one. Its id must not be used, because all messages
 * published within it would have the same id, and nodes would treat them as one message.
 */
function idFor(span: SpanContext, activeSpan: SpanContext | undefined): { readonly id?: string } {
  if (!isSpanContextValid(span) || span.spanId === activeSpan?.spanId) return {};
  return { id: `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, '0')}` };
}

function publishSpanOf(id: string): SpanContext | null {
  const [, traceId, spanId, flags] = TRACE_PARENT.exec(id) ?? [];
  if (traceId === undefined || spanId === undefined || flags === undefined) return null;
  const publishSpan = { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true };
  return isSpanContextValid(publishSpan) ? publishSpan : null;
}

function attributesOf(name: string, type: string, channel: string): Record<string, string> {
  return {
    'messaging.system': 'halod',
    'messaging.operation.name': name,
    'messaging.operation.type': type,
    'messaging.destination.name': channel,
  };
}

function recordError(span: Span, error: unknown): void {
  span.recordException(error instanceof Error ? error : String(error));
  span.setStatus({ code: SpanStatusCode.ERROR, message: String(error) });
}
