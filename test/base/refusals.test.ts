/** What each error code proves about a message. */
import test from 'ava';
import { ERRORS, type ErrorCode, HalodError } from '../../lib/base/errors.js';
import { holdsForAllAttempts, isRefusal } from '../../lib/base/refusals.js';

const CODES = Object.keys(ERRORS) as ErrorCode[];

test('only four codes leave it open whether the attempt has stored the message', (t) => {
  const open = CODES.filter((code) => !isRefusal(new HalodError(code)));
  t.deepEqual(open, ['internal', 'moved', 'timeout', 'unknown']);
});

test('a temporary error of a later release proves nothing', (t) => {
  t.false(isRefusal({ code: 'later' as ErrorCode, message: '', retry: true }));
});

test('only four codes are reported unchanged after an attempt that may be stored', (t) => {
  t.deepEqual(CODES.filter(holdsForAllAttempts), ['refused', 'deleted', 'exists', 'unknown']);
});
