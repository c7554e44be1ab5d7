/** A channel gets a new log each time its owner restarts. Positions must not grow with that, and readers must miss nothing. */
import test from 'ava';
import { ScriptedCluster } from '../scripted-cluster.js';

const OWNERS = 40;
/** Names of logs say when they were begun, in steps of ten minutes. After a longer wait it is clear which is newer. */
const HOUR = 'wait 3600000ms';

for (const ownersMissed of [1, 7, OWNERS]) {
  test(`a reader who comes back after ${ownersMissed} new owners gets each message once`, (t) => {
    const cluster = new ScriptedCluster(100);
    cluster.play('read n1 start');
    const published: string[] = [];
    const read: string[] = [];
    for (let i = 1; i <= OWNERS; i++) {
      cluster.play(`publish n1 m${i}`);
      published.push(`m${i}`);
      if (i % ownersMissed === 0 || i === OWNERS) read.push(cluster.play('read n1 on'));
      for (const command of ['kill n1', HOUR, 'restart n1', 'wait 2000ms']) cluster.play(command);
    }
    t.is(read.join(' '), published.join(' '));
    t.is(cluster.play('read n1 on'), 'nothing');
    // the position names only the newest logs
    t.true(cluster.position.length < 300, cluster.position);
  });
}
