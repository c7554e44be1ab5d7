/** The times of nodes, clients and apps fit together: whoever waits, waits longer than the other side may take. */
import test from 'ava';
import { TIMEOUTS as T } from '../../lib/base/timeouts.js';
import { REQUEST_TIMEOUT_MS } from '../../lib/cli/request.js';
import { CLIENT_LIMITS } from '../../lib/client/core/limits.js';
import { MOVE_TIMES } from '../../lib/core/clients/session/session-moves.js';
import { leaseMsOf, TIMINGS } from '../../lib/core/cluster/membership/options.js';
import { WAITING_REQUESTS_MS } from '../../lib/core/cluster/peer-network.js';
import { PRESENCE_TIMES } from '../../lib/core/features/presence/times.js';
import { LOST_FACTOR } from '../../lib/core/log/replication/lease.js';

/** Allowed for the way there and back, and for timers that fire late. */
const SLACK_MS = 500;
const givesUpNodeMs = T.silenceMs + T.suspectGraceMs;
/** What the manual tells operators to allow after `--drain-timeout`. */
const SUPERVISOR_MS = 10_000;

type Rule = readonly [rule: string, shorterMs: number, longerMs: number];

const RULES: readonly Rule[] = [
  ['the slowest hook answers before the client sends the message again', T.appTurnMs + T.appAnswerMs, T.answerMs],
  ['a client is told when to come back before it gives up', T.appLineMs, T.connectMs],
  ['an owner answers before the forwarding node gives up', T.commitMs, T.routeMs],
  ['a node answers a publish before the client sends it again', T.routeMs, T.answerMs],
  ['a node answers a publish before a command gives up', T.routeMs, REQUEST_TIMEOUT_MS],
  ['after an unanswered attempt, there is time for a whole second one', 2 * T.answerMs, T.publishDeadlineMs],
  [
    'a publish outlasts the failure of its owner on the slowest network',
    TIMINGS.wan.suspicionMinMs + T.routeMs,
    T.publishDeadlineMs,
  ],
  [
    'an id outlives its last retry, even if that waits through a stall',
    T.publishDeadlineMs + T.stallMaxMs + T.answerMs + T.routeMs,
    T.idTtlMs,
  ],
  [
    'the last retry of a first message is not taken for that of a forgotten publisher',
    T.publishDeadlineMs + T.stallMaxMs,
    T.publisherTtlMs / 2,
  ],
  [
    'a publisher begins a new session before nodes forget its last one',
    T.publisherIdleMs + T.publishDeadlineMs,
    T.publisherTtlMs,
  ],
  ['a node answers a query before the client gives up', T.readMs, T.queryMs],
  ['a connected client waits for a query that is queued', T.queuedReadMs, T.queryMs + T.slowAnswerMs],
  ['a poll that is queued ends before the client takes it for lost', T.queuedReadMs, T.requestSilenceMs],

  ['heartbeats come before an idle client pings', T.heartbeatMs, T.silenceMs],
  [
    'heartbeats keep a publishing client at a node that reads nothing for a while',
    T.heartbeatMs,
    T.suspectMs + T.suspectGraceMs,
  ],
  ['a client outlasts a pause that the cluster tolerates', TIMINGS.lan.suspicionMinMs, givesUpNodeMs - T.heartbeatMs],
  [
    'when a reader leaves a stalled node, the others have declared it failed',
    TIMINGS.lan.suspicionMinMs,
    givesUpNodeMs,
  ],
  ['a reader at a stalled node has a second to connect elsewhere within 10 s', givesUpNodeMs + 1_000, 10_000],
  [
    'behind one address, a poll learns of a failed node within 10 s',
    TIMINGS.lan.suspicionMinMs + T.silenceMs + 1_000,
    10_000,
  ],
  [
    'a client avoids a stalled node until it is declared failed on the slowest network',
    TIMINGS.wan.suspicionMinMs,
    givesUpNodeMs + T.avoidNodeMs,
  ],
  ['a client that waits for a large frame pings before its node gives it up', T.silenceMs, T.clientPongMs],
  [
    'a publish outlasts two stalled nodes in a row',
    2 * T.suspectMs + (1 + CLIENT_LIMITS.pingsFactor) * T.suspectGraceMs,
    T.publishDeadlineMs,
  ],
  ['the answer to a ping is checked before the next one is sent', T.clientPongMs, T.clientPingMs],
  ['a second transport is tried before the attempt is given up', T.headStartMs, T.openMs],
  ['middleware and `authenticate` answer before the client gives up', 2 * T.appAnswerMs, T.connectMs],

  [
    'the slowest poll is answered before the client takes it for lost',
    2 * T.appAnswerMs + 2 * T.readMs + T.pollWaitMs,
    T.requestSilenceMs,
  ],
  [
    'the stream of an earlier release has its heartbeat before the client takes it for lost',
    T.clientPingMs,
    T.requestSilenceMs,
  ],
  ['the default wait of a poll is allowed', T.pollWaitMs, T.pollWaitMaxMs],
  ['a user who polls stays present', T.pollPauseMs + T.pollAbsenceMs, T.goneMs],
  ['users of a lost node get longer than others to come back', T.goneMs, PRESENCE_TIMES.lostMs],
  ['a user who comes back in time is not reported as unreached', T.goneMs, T.unreachedAfterMs],

  ['a socket opens before its move is given up', T.openMs, T.moveMs],
  ['a drain does not wait until a frozen client is asked again', T.leavingMoveMs, MOVE_TIMES.sharedAddressDeadlineMs],
  ['a publish that is stored when its node stops is still answered', T.commitMs, T.lingerMs + T.lastAnswersMs],
  [
    'after a signal, a node announces that it has left before Docker kills it',
    T.workAfterSignalMs + T.interruptMs,
    10_000,
  ],
  ['a node that has lingered has time for its last webhooks', T.lingerMs + T.extraLingerMs, T.lastWebhooksMs],
  ['a node has sent its last webhooks before its supervisor kills it', T.lastWebhooksMs, SUPERVISOR_MS],
];

function check([rule, shorterMs, longerMs]: Rule, slackMs = SLACK_MS): void {
  test(rule, (t) => void t.true(shorterMs + slackMs <= longerMs, `${shorterMs} ms against ${longerMs} ms`));
}

for (const rule of RULES) check(rule);

for (const [preset, timing] of Object.entries(TIMINGS)) {
  const { probeIntervalMs, probeTimeoutMs, suspicionMinMs } = timing;
  const leaseMs = leaseMsOf(timing);
  const lostMs = leaseMs * LOST_FACTOR;
  const failedMs = 1.5 * probeIntervalMs + suspicionMinMs;
  // each node measures these two by itself, so only the rates of clocks may differ
  check([`${preset}: a lease ends before its node can be declared failed`, leaseMs, suspicionMinMs], 0.1 * leaseMs);
  check([`${preset}: a pause that the cluster tolerates loses no request`, suspicionMinMs, lostMs], 0.1 * leaseMs);
  check([`${preset}: a lease outlasts the slowest round trip of a probe`, probeTimeoutMs, leaseMs]);
  check([`${preset}: a node drops a waiting publish before a client sends it again`, lostMs, T.answerMs]);
  check([`${preset}: a node drops a waiting request before a command gives up`, lostMs, REQUEST_TIMEOUT_MS]);
  check([`${preset}: a stall ends the lease before it cuts connections`, lostMs + WAITING_REQUESTS_MS, T.stallMaxMs]);
  check([
    `${preset}: a publish outlasts the failure of its owner, and a whole lease after that`,
    failedMs + leaseMs + T.commitMs,
    T.publishDeadlineMs,
  ]);
}
