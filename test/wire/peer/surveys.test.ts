import test from 'ava';
import { Packr } from 'msgpackr';
import { MalformedFrame } from '../../../lib/base/errors.js';
import { decodeSurvey, encodeSurvey, type SurveyMessage } from '../../../lib/wire/peer/surveys.js';

const packr = new Packr({ useRecords: false });

/** One message of each type, and its encoding. Any format change fails here. */
const GOLDEN: readonly [SurveyMessage, string][] = [
  [{ type: 'survey-answer', req: 7, channels: [['a', 2]] }, '9378079192a16102'],
  [{ type: 'list-channels', req: 7, match: '*' }, '937907a12a'],
  [{ type: 'unsubscribe-user', req: 7, user: 'bob', channel: 'a' }, '947a07a3626f62a161'],
  [{ type: 'notify-transports', req: 7, user: 'bob', notice: 'a' }, '947b07a3626f62a161'],
  [{ type: 'inspect', req: 7, question: 'a' }, '937c07a161'],
  [{ type: 'report', req: 7, report: 'a' }, '937d07a161'],
];

for (const [message, bytes] of GOLDEN) {
  test(`${message.type} is encoded to the expected bytes, and decoded again`, (t) => {
    const packed = packr.pack(encodeSurvey(message));
    t.is(packed.toString('hex'), bytes);
    t.deepEqual(decodeSurvey(packr.unpack(packed)), message);
  });
}

test('a malformed message is refused', (t) => {
  for (const message of [
    [120],
    [120, 1, [['a', -1]]],
    [121, 1, 'a'.repeat(256)],
    [122, 1, 'bob'],
    [123, 1, 1],
    [124, 1],
    [126, 1],
  ])
    t.throws(() => decodeSurvey(message), { instanceOf: MalformedFrame });
});
