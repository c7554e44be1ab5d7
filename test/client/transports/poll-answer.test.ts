/** The position of a polling client after a gap. It reconnects from there, so a lost entry in it would cause the same gap again. */
import test from 'ava';
import { ChannelReader } from '../../../lib/client/core/reader.js';
import { messagesOf } from '../../../lib/client/transports/poll-answer.js';
import { parsePosition } from '../../../lib/wire/position/position.js';

for (const [when, before, atGap] of [
  ['the end of a log is lost', '1~firstlog.7', '1~firstlog.2~firstlog-.7'],
  ['more of that log is lost later', '1~firstlog.2~firstlog-.7', '1~firstlog.1~firstlog-.7'],
  ['a log has returned and is lost again', '1~firstlog.7~firstlog-.3', '1~firstlog.2~firstlog-.7'],
  ['a whole log is lost', '1~firstlog.7~otherlog.1', '1~firstlog-.7~otherlog.1'],
] as const) {
  test(`a polling client goes back to the node's position if ${when}`, (t) => {
    const reader = new ChannelReader('room', `${before}~laterlog.1`);
    const position = `${atGap}~laterlog.3~freshlog.1`;
    const answer = { messages: [], position, gaps: [{ channel: 'room', reason: 'lost' as const }], spreadMs: 0 };
    const gap = [...messagesOf(answer, new Map([['room', reader.position]]), ['room'])].find((m) => m.type === 'gap')!;
    reader.onGap(gap.position, gap.reason);
    // the answer's messages follow the gap, so its position must not cover them
    t.deepEqual(
      Object.fromEntries(parsePosition(reader.position)),
      Object.fromEntries(parsePosition(`${atGap}~laterlog.1`)),
    );
  });
}
