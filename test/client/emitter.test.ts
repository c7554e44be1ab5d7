import test from 'ava';
import { Emitter } from '../../lib/client/emitter.js';

class Bell extends Emitter<{ ring: number }> {
  ring(times: number): boolean {
    return this.emit('ring', times);
  }
}

test('`off` removes a listener that `once` has added, and no other', (t) => {
  const heard: number[] = [];
  const removed = (): void => t.fail();
  const bell = new Bell().once('ring', removed).once('ring', (times) => heard.push(times));
  bell.off('ring', removed);
  t.deepEqual([bell.ring(1), bell.ring(2), heard], [true, false, [1]]);
});
