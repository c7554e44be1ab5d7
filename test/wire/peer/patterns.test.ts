/** The messages about patterns begin with the fields of wire 3, so nodes of both versions read each other's. */
import test from 'ava';
import { decodePattern, encodePattern, type PatternMessage } from '../../../lib/wire/peer/patterns.js';
import {
  formatPlace,
  horizonOf,
  parsePlace,
  streamOf,
  withHorizon,
} from '../../../lib/wire/position/pattern-position.js';
import { idOfNumber } from '../../sim/membership/member-program.js';

const [from, to] = [idOfNumber(0), idOfNumber(1)];
const PULL = { type: 'pattern-pull', req: 1, iteration: 'i', stream: 2, opening: null, closeAt: 3, limit: 4 } as const;
const choice = { names: ['a*'], isLiteral: false };
const LIST = { type: 'pattern-list', req: 1, iteration: 'i', choice, fromSlot: 2 } as const;

test('each message has its layout', (t) => {
  const layouts: [PatternMessage, unknown[]][] = [
    [{ ...PULL, progress: { name: 'n', round: 5, mergedUpTo: 6 } }, [161, 1, 'i', 2, null, 3, 4, ['n', 5, 6]]],
    [LIST, [167, 1, 'i', [['a*'], false], 2]],
    [{ ...LIST, bytes: 3 }, [167, 1, 'i', [['a*'], false], 2, 3]],
    [{ type: 'pattern-names', req: 1, names: ['a'], toSlot: 2 }, [168, 1, ['a'], 2]],
    [{ type: 'pattern-notes', notes: [['missed', 7]] }, [169, [['missed', 7]]]],
    [{ type: 'pattern-notes', notes: [], isStarting: true }, [169, [], true]],
    [{ type: 'pattern-relay', from, to, message: [163, 2] }, [179, from, to, [163, 2]]],
  ];
  for (const [message, encoded] of layouts) {
    t.deepEqual(encodePattern(message), encoded);
    t.deepEqual(decodePattern(encoded), message);
  }
});

test('a position keeps its horizon and the name of its stream apart', (t) => {
  for (const via of [undefined, 'a'.repeat(13), 'a'.repeat(21)]) {
    for (const horizon of [0, 2, Number.MAX_SAFE_INTEGER]) {
      const place = parsePlace(formatPlace(withHorizon({ stamp: 1, rank: 0, via }, horizon)));
      t.deepEqual([horizonOf(place), streamOf(place)], [horizon, via]);
    }
  }
});
