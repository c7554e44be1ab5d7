/** A worker creates its group again if that is gone, and the judge accepts this only after a rollback to before the group. */
import test from 'ava';
import { SeededRandom } from '../world-random.js';
import { UserHistory } from './history.js';
import type { PatternApi } from './http-app.js';
import { ManyReaders } from './many-readers.js';
import { judge } from './rules.js';

/** The group is created at 20 s, and is gone when its workers begin at 30 s. */
function historyOfLostGroup(): UserHistory {
  const history = new UserHistory();
  const timers: (() => void)[] = [];
  let [now, exists] = [20_000, false];
  const api: Pick<PatternApi, 'putGroup' | 'next'> = {
    putGroup: (_plan, done) => {
      exists = true;
      done(true);
    },
    next: (_limit, _terms, done) => void (exists || done('not-found')),
  };
  const ports = {
    now: () => now,
    after: (_ms: number, run: () => void) => void timers.push(run),
    api: () => api as PatternApi,
  };
  const readers = new ManyReaders(ports, history, new SeededRandom(1), '*', ['room']);
  readers.addGroup({ renews: false, idleMs: 10_000, whenFull: 'drop' });
  [now, exists] = [30_000, false];
  for (const run of timers.splice(0)) run();
  return history;
}

function brokenRules(addFault: (history: UserHistory) => void): string[] {
  const history = historyOfLostGroup();
  addFault(history);
  const message = { kind: 'publish', text: 'a', id: 'a', channel: 'room', user: 'ann', bytes: 10 } as const;
  history.writes.push({ ...message, outcome: 'stored', calledAt: 29_000, returnedAt: 29_010 });
  const limitsOf = () => ({ messages: 100, bytes: 100_000, ageMs: 3_600_000 });
  const settings = { acks: 2, copies: 3, nodes: 5, memoryBytes: 1_000_000, meetMs: 1_000, noticeMs: 1_000, limitsOf };
  return judge(history, settings).map(({ rule }) => rule);
}

const rollbackTo = (doubtedFrom: number) => (history: UserHistory) =>
  history.addRollback({ to: 'journals', lostFrom: 22_000, at: 25_000 }, doubtedFrom);

test('a group whose creation was rolled back is created again', (t) => {
  t.deepEqual(brokenRules(rollbackTo(19_000)), []);
});

test('a group that vanishes otherwise breaks a rule', (t) => {
  const split = ({ outages }: UserHistory) =>
    outages.push({ kind: 'unreachable', nodes: ['a', 'b'], from: 22_000, to: 25_000 });
  for (const addFault of [() => undefined, rollbackTo(21_000), split])
    t.deepEqual(brokenRules(addFault), ['work-is-kept']);
});
