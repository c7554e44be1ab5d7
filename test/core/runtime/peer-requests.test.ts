import test from 'ava';
import { plainError } from '../../../lib/base/error-meanings.js';
import { type PeerRequest, PeerRequests } from '../../../lib/core/runtime/peer-requests.js';
import { failure } from '../../../lib/core/runtime/result.js';
import { NEVER, Timers } from '../../../lib/core/runtime/timers.js';
import type { NodeId } from '../../../lib/wire/ids.js';

const [PEER, OTHER] = ['peer', 'other'] as [NodeId, NodeId];
const PONG = { type: 'pong', req: 1 };

function setUp() {
  const clock = { now: 0 };
  const timers = new Timers(clock);
  const runAll = () => {
    for (; clock.now < 5_000; clock.now += 5) timers.run();
  };
  return { clock, timers, runAll, requests: new PeerRequests(timers, () => true) };
}

type Act = (requests: PeerRequests, cancel: () => void) => void;
const breakLink: Act = (requests) => requests.onPeerEvent(PEER, 'link-down', 0);

/** What happens, the request's policy, its outcomes, and when it is sent. */
const CASES: [string, Act, Partial<PeerRequest<typeof PONG>>, unknown[], number[]][] = [
  ['is answered', (requests) => requests.onAnswer(PEER, PONG), { resendMs: 400 }, [PONG], [0]],
  ['is answered by another node', (requests) => requests.onAnswer(OTHER, PONG), {}, ['timeout'], [0]],
  ['gets the wrong kind of answer', (requests) => requests.onAnswer(PEER, { type: 'x', req: 1 }), {}, ['timeout'], [0]],
  ['is cancelled', (_, cancel) => cancel(), { resendMs: 400 }, [], [0]],
  ['loses its peer', (requests) => requests.onPeerEvent(PEER, 'gone', 0), {}, ['gone'], [0]],
  ['ends with its link', breakLink, { endsOn: ['link-down'] }, ['link-down'], [0]],
  ['outlasts its link', breakLink, {}, ['timeout'], [0]],
  ['is sent again', breakLink, { resendMs: 400 }, ['timeout'], [0, 50, 450, 850]],
];

for (const [what, act, policy, expected, expectedSends] of CASES) {
  test(`a request that ${what} ends at most once, and leaves no timer`, (t) => {
    const { clock, timers, requests, runAll } = setUp();
    const [outcomes, sends]: [unknown[], number[]] = [[], []];
    const request = { send: () => sends.push(clock.now), answerTypes: ['pong'], timeoutMs: 1_000, ...policy };
    act(
      requests,
      requests.ask(PEER, request, (outcome) => outcomes.push(outcome)),
    );
    runAll();
    requests.onAnswer(PEER, PONG);
    t.deepEqual([outcomes, sends, timers.nextAt], [expected, expectedSends, NEVER]);
  });
}

test('a call is tried again while its slot moves, but only until its deadline', (t) => {
  const { clock, requests, runAll } = setUp();
  const timedOut = failure(plainError('timeout'));
  const events: unknown[] = [];
  requests.retry(
    (done) => {
      events.push(clock.now);
      done(failure(plainError('moved')));
    },
    60,
    timedOut,
    (result) => events.push(result),
  );
  runAll();
  t.deepEqual(events, [0, 25, 50, timedOut]);
});
