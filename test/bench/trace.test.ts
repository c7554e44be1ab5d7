import test from 'ava';
import { delaysSince, type ProbeRecord, type TraceStep } from '../../bench/harness/trace.js';

const seen = (step: TraceStep, ms: number): ProbeRecord => ({ kind: 'message', step, at: ms * 1e3, sentAt: 1_000 });
const busy = (share: number): ProbeRecord[] => [0, 64_000].map((at) => ({ kind: 'cpu', at, used: at * share }));

test("a message's time until its delivery is put down to what each node on its way did", (t) => {
  const first = [...busy(1), seen('read', 3), seen('passed on', 8), seen('passed on', 50)];
  const second = [...busy(1 / 4), seen('read', 16), seen('delivered', 20)];
  second.push({ kind: 'collection', at: 17_000, end: 19_000 });
  const expected = { 'typical turn': 4, 'typical core': 6, 'typical collection': 2, 'typical held': 7 };
  t.like(delaysSince(0, [first, second]), expected);
});
