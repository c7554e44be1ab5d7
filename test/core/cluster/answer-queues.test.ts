/** The queue in which a node's requests for large answers wait. test/core/delivery/crowds.medium.test.ts has whole clusters. */
import test from 'ava';
import { ANSWER_WINDOW_BYTES, AnswerQueues, type Priority } from '../../../lib/core/cluster/answer-queues.js';
import type { Member } from '../../../lib/core/cluster/membership/types.js';
import { PeerRequests } from '../../../lib/core/runtime/peer-requests.js';
import { Slices } from '../../../lib/core/runtime/slices.js';
import { Timers } from '../../../lib/core/runtime/timers.js';
import type { NodeId } from '../../../lib/wire/ids.js';
import type { RoutingMessage } from '../../../lib/wire/peer/routing.js';

const PEER = 'peer' as NodeId;

function setUp(versionOfPeer = '2.0.0') {
  const slices = new Slices(() => undefined);
  const timers = new Timers(slices);
  const sent: RoutingMessage[] = [];
  const queues = new AnswerQueues({
    self: 'me' as NodeId,
    slices,
    timers,
    requests: new PeerRequests(timers, () => true),
    network: { send() {}, sendRouting: (_, message) => void sent.push(message) },
    membership: { get: () => ({ record: { version: versionOfPeer } }) as Member },
  });
  const answered: number[] = [];
  /** A request whose answer fills the window. */
  const ask = (req: number, priority?: Priority, queue = queues.to(PEER, 'reads')): void => {
    const answer = (): void => {
      answered.push(req);
      queue.charge(ANSWER_WINDOW_BYTES);
    };
    queue.run(req, answer, priority);
  };
  const sendReceipts = (): void => {
    for (let m = sent.shift(); m?.type === 'receipt-ask'; m = sent.shift())
      queues.onMessage(PEER, { type: 'receipt', req: m.req });
  };
  return { queues, timers, sent, answered, ask, sendReceipts };
}

test('requests wait for a receipt, and are answered by priority, once each, unless they are withdrawn', (t) => {
  const { queues, answered, ask, sendReceipts } = setUp();
  for (const req of [1, 2, 3, 4, 2]) ask(req);
  ask(5, 'ahead');
  ask(6, 'now');
  ask(7, 'last', queues.to(PEER, 'jobs'));
  queues.onMessage(PEER, { type: 'withdraw', req: 3 });
  t.deepEqual(answered, [1, 6, 7]);
  sendReceipts();
  t.deepEqual(answered, [1, 6, 7, 5, 2, 4]);
});

test('requests end with their link, and a new link has the whole window', (t) => {
  const { queues, answered, ask, sendReceipts } = setUp();
  for (const req of [1, 2]) ask(req);
  queues.onLinkEvent(PEER);
  ask(3);
  sendReceipts();
  t.deepEqual(answered, [1, 3]);
});

test('a node sends a receipt only after its readers have got the earlier answers', (t) => {
  const { queues, timers, sent, ask } = setUp();
  for (const req of [1, 2]) ask(req, 'ahead', queues.own);
  queues.onMessage(PEER, { type: 'receipt-ask', req: 9, hasWaiting: true });
  timers.run();
  t.deepEqual(sent, []);
  timers.run();
  t.deepEqual(sent, [{ type: 'receipt', req: 9 }]);
});

test('a node of 1.0.0 is not asked for receipts, and gets one window in each turn', (t) => {
  const { timers, sent, answered, ask } = setUp('1.0.0');
  for (const req of [1, 2, 3]) ask(req);
  timers.run();
  t.deepEqual([answered, sent], [[1, 2], []]);
});
