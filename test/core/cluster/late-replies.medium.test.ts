/** A restarted node numbers its requests from 1 again, so it must not receive replies that were meant for its previous process. */
import test from 'ava';
import type { Core } from '../../../lib/core/core.js';
import { decodeFrame, encodeFrame } from '../../../lib/wire/peer/peer-frame.js';
import { encodePresence } from '../../../lib/wire/peer/presence.js';
import { encodeRevocations } from '../../../lib/wire/peer/revocations.js';
import type { EncodedMessage } from '../../../lib/wire/peer/routing.js';
import { encodeSurvey } from '../../../lib/wire/peer/surveys.js';
import { TestCluster } from '../cluster.js';

const req = 987_654;

const REQUESTS: Record<string, (asker: Core, now: number) => EncodedMessage> = {
  'a survey': () => encodeSurvey({ type: 'list-channels', req, match: '@*' }),
  'a query for presence': () => encodePresence({ type: 'readers-ask', req, channel: 'room' }),
  'a revocation': (asker, now) => {
    asker.revoke({ kind: 'token', subject: 'stolen' }, () => {}, now);
    return encodeRevocations({ type: 'revocations', req, wantsYours: false, items: asker.revocations.all });
  },
};

for (const [name, requestOf] of Object.entries(REQUESTS)) {
  for (const isLinkReplaced of [false, true]) {
    test(`the reply to ${name} that takes several turns is ${isLinkReplaced ? 'dropped with its link' : 'sent'}`, (t) => {
      const cluster = new TestCluster();
      cluster.startAll(2, { sessionsPerSecond: 1e6 });
      const [asker, busy] = [cluster.nodes[0]!.core, cluster.nodes[1]!];
      for (let i = 0; i < 3_000; i++) {
        const { session } = cluster.connect(busy, `user${i}`, { relay: true });
        session.onMessage({ type: 'subscribe', channel: 'room' }, cluster.now);
      }
      cluster.run(100);
      let replies = 0;
      cluster.onOutput = (_, frame) => {
        if (frame !== null) replies += decodeFrame(frame).messages.filter((message) => message.includes(req)).length;
      };

      const frame = encodeFrame(asker.membership.digest(), asker.placement.table.iteration, [
        requestOf(asker, cluster.now),
      ]);
      busy.core.onFrame(asker.id, frame, cluster.now);
      if (isLinkReplaced) {
        busy.core.onLinkDown(asker.id, 'closed', cluster.now);
        busy.core.onLinkUp(asker.id, asker.generation, cluster.now);
      }
      cluster.run(1_000);
      t.is(replies, isLinkReplaced ? 0 : 1);
    });
  }
}
