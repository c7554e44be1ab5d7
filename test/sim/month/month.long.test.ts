/** Each deploy adds logs to every slot. Long retention keeps more of them than a position names, and short retention forgets them. */
import test from 'ava';
import { NEWEST_LOGS } from '../../../lib/wire/position/position.js';
import { MonthRun, type MonthScenario } from './run.js';

const SCENARIOS: Record<string, MonthScenario> = {
  'rolling deploys of three nodes that keep everything': { seed: 1, nodes: 3, style: 'rolling', retentionDays: 60 },
  'blue/green deploys of two nodes that keep a week': { seed: 1, nodes: 2, style: 'blue/green', retentionDays: 7 },
  'deploys of one node that keeps an hour': { seed: 1, nodes: 1, style: 'rolling', retentionDays: 1 / 24 },
};

for (const [name, scenario] of Object.entries(SCENARIOS)) {
  test(`30 daily ${name} lose nothing and cause no gap`, (t) => {
    const { violations, history, logsMax } = new MonthRun(scenario).run();
    t.deepEqual(violations, []);
    t.true(history.writes.every(({ outcome }) => outcome === 'stored'));
    const keepsAll = scenario.retentionDays > 30;
    for (const { user, channel, calledAt, events } of history.readings) {
      if (!keepsAll && calledAt > history.writes[0]!.calledAt) continue;
      const got = new Set(events.map((event) => (event.type === 'message' ? event.text : event.type)));
      const sent = new Set(history.writes.filter((write) => write.channel === channel).map(({ text }) => text));
      t.deepEqual(got, sent, `${user}, in ${channel}`);
    }
    t.is(logsMax > NEWEST_LOGS, keepsAll);
  });
}
