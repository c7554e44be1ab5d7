/** The record of faults reads and writes the names that released nodes use, and keeps those that it does not know. */
import test from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { type FaultNote, type NoteKind, nameOf, parseNote } from '../../../../lib/core/log/faults/notes.js';
import { FaultRecord } from '../../../../lib/core/log/faults/record.js';
import type { NodeId } from '../../../../lib/wire/ids.js';

const node = 'n1' as NodeId;
const absence = { incarnation: 2, generation: 7, node };

const NAMES: { [K in NoteKind]: Record<string, Omit<FaultNote<K>, 'kind'>> } = {
  lost: { lost: {} },
  missed: { missed: {} },
  evicted: { evicted: {} },
  away: { 'away n1 7 2': absence },
  copied: { 'copied n1': { node } },
  repaired: { 'repaired n1 7 2': absence },
  outlived: { 'outlived n1 7 2': absence },
  replaced: { 'replaced n1 7 2': absence },
  damaged: { 'damaged n1': { node } },
  rejoined: { 'rejoined n1': { node } },
  refilled: { 'refilled n1': { node } },
  failed: { 'failed n1 -5': { node, witnesses: -5 } },
  passed: { 'passed n1': { node } },
  apart: { 'apart n1': { node } },
  read: { read: {} },
  back: { 'back n1': { node } },
  placed: { 'placed 3 99 0 50': { slot: 3, channelHash: 99, ownStamp: 0, laterStamp: 50 } },
  late: { 'late n1 7': { node, generation: 7 } },
  closed: { 'closed n1': { node } },
  without: { 'without n1': { node } },
  forgot: { 'forgot n1': { node } },
  rollback: { 'rollback 9007199254740991': { from: Number.MAX_SAFE_INTEGER } },
  restored: { restored: {} },
  began: { began: { at: undefined }, 'began 50': { at: 50 } },
  foreign: { 'foreign n1': { node } },
  epoch: { 'epoch 50': { at: 50 } },
};

test('each kind of note has its released name', (t) => {
  for (const [kind, examples] of Object.entries(NAMES))
    for (const [name, fields] of Object.entries(examples)) {
      const note = { kind, ...fields } as FaultNote;
      t.is(nameOf(note), name);
      t.deepEqual(parseNote(name), note);
    }
});

test('unknown and malformed notes are passed on, but have no meaning', (t) => {
  const names = ['', 'torn n1 7', 'constructor', 'rollback', 'rollback x', 'rollback -1', 'rollback 1 2'];
  const record = new FaultRecord();
  for (const name of names) {
    t.is(parseNote(name), null);
    record.merge([name, 5]);
  }
  record.trimBefore(5, () => t.fail());
  t.deepEqual([...record.encoded.keys()], names);
  t.deepEqual(record.ofKind('rollback'), []);
});

test('a stamp only rises, until its note expires', (t) => {
  const record = new FaultRecord();
  t.true(record.raise({ kind: 'back', node }, 5));
  t.true(record.merge(['back n1', 9]));
  t.false(record.merge(['back n1', 7]));
  t.deepEqual(record.ofKind('back'), [{ kind: 'back', node, stamp: 9 }]);
  record.trimBefore(10, () => t.fail());
  t.deepEqual(record.ofKind('back'), []);
  t.is(record.stampOf({ kind: 'back', node }), 0);
});

test('a crowded record evicts its oldest notes, but keeps those without fields', (t) => {
  const record = new FaultRecord();
  record.raise({ kind: 'lost' }, 1);
  for (let from = 0; from < LIMITS.notesMax / 2; from++) record.raise({ kind: 'rollback', from }, from + 2);
  const evicted: unknown[] = [];
  record.trimBefore(0, (...note) => evicted.push(note));
  t.deepEqual(evicted, [['rollback', 2]]);
  t.is(record.lostUpTo, 1);
});
