/**
 * Loaded into a halod node that has TLS and a cluster secret. It records when the node reads and writes each followed message,
 * and what its main thread does meanwhile. It only wraps functions of Node.js, so it works with any release.
 */
import crypto from 'node:crypto';
import { appendFileSync, openSync, readSync } from 'node:fs';
import { join } from 'node:path';
import { PerformanceObserver } from 'node:perf_hooks';
import { TLSSocket } from 'node:tls';
import { nowMicros } from './clock.js';
import { channelAt, findPayload, microsAt } from './payload.js';
import { type ProbeRecord, type ProbeSetup, SAVE_INTERVAL_MS, TRACE_VARIABLE, type TraceStep } from './trace.js';

const SAMPLE_INTERVAL_MS = 10;

// the types of Node 20 lack these classes
const { Cipheriv, Decipheriv } = crypto as unknown as Record<'Cipheriv' | 'Decipheriv', { prototype: object }>;
const { directory, channels } = JSON.parse(process.env[TRACE_VARIABLE]!) as ProbeSetup;
const schedstat = openSync('/proc/thread-self/schedstat', 'r');
const text = Buffer.alloc(64);
const records: ProbeRecord[] = [];
/** An acknowledgement has no payload, so the next frame to a peer counts as the answer to these messages. */
const unanswered: number[] = [];

function sample(): void {
  // this call makes Linux update the thread's CPU time, which it otherwise does at its ticks
  process.cpuUsage();
  const nanos = Number.parseInt(text.toString('latin1', 0, readSync(schedstat, text, 0, text.length, 0)), 10);
  records.push({ kind: 'cpu', at: nowMicros(), used: nanos / 1e3 });
}

/** A message is known by the time at which it was sent. */
function messagesIn(chunk: unknown): number[] {
  if (typeof chunk !== 'string' && !(chunk instanceof Uint8Array)) return [];
  const data = Buffer.from(chunk);
  const messages: number[] = [];
  for (let at = findPayload(data, 0, data.length); at >= 0; at = findPayload(data, at + 1, data.length))
    if (channelAt(data, at) < channels) messages.push(microsAt(data, at));
  return messages;
}

function record(step: TraceStep, messages: number[]): number[] {
  for (const sentAt of messages) records.push({ kind: 'message', at: nowMicros(), step, sentAt });
  if (messages.length > 0) sample();
  return messages;
}

function wrap(prototype: object, name: string, before?: (input: unknown) => void, after?: (output: unknown) => void) {
  const original = Reflect.get(prototype, name) as (...args: unknown[]) => unknown;
  Reflect.set(prototype, name, function (this: unknown, ...args: unknown[]): unknown {
    before?.(args[0]);
    const output = original.apply(this, args);
    after?.(output);
    return output;
  });
}

wrap(TLSSocket.prototype, 'push', (chunk) => record('read', messagesIn(chunk)));
wrap(TLSSocket.prototype, 'write', (chunk) => record('delivered', messagesIn(chunk)));
wrap(Cipheriv.prototype, 'update', (frame) => record('passed on', [...unanswered.splice(0), ...messagesIn(frame)]));
wrap(Decipheriv.prototype, 'update', undefined, (frame) => unanswered.push(...record('read', messagesIn(frame))));

new PerformanceObserver((list) => {
  const origin = nowMicros() - performance.now() * 1e3;
  for (const { startTime, duration } of list.getEntries())
    records.push({ kind: 'collection', at: origin + startTime * 1e3, end: origin + (startTime + duration) * 1e3 });
}).observe({ entryTypes: ['gc'] });

setInterval(sample, SAMPLE_INTERVAL_MS).unref();
setInterval(() => {
  appendFileSync(join(directory, `${process.pid}`), `${JSON.stringify(records.splice(0))}\n`);
}, SAVE_INTERVAL_MS).unref();
