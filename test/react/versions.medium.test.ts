/** The structures with which the hooks avoid work for what has not changed, compared with plain maps and lists. */
import test from 'ava';
import * as fc from 'fast-check';
import { withEdit } from '../../lib/client/edits.js';
import type { Message } from '../../lib/client/index.js';
import { MessageList } from '../../lib/views/message-list.js';
import { StateVersions } from '../../lib/views/state-versions.js';

const RUNS = { seed: 1, numRuns: 50 };

test('every version of a state stays like a copy made at its time, on either side of the size that is copied', async (t) => {
  const step = fc.record({ n: fc.integer({ min: 995, max: 1_010 }), isRemoval: fc.boolean(), isNamed: fc.nat(9) });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
      const current = new Map<string, unknown>(Array.from({ length: 1_004 }, (_, n) => [`k${n}`, n]));
      const versions = new StateVersions(current);
      const pairs = steps.map(({ n, isRemoval, isNamed }, i) => {
        if (isRemoval) current.delete(`k${n}`);
        else current.set(`k${n}`, i);
        versions.onChange(isNamed ? `k${n}` : undefined);
        return [versions.version(), new Map(current)] as const;
      });
      const shown = (map: ReadonlyMap<string, unknown>): string =>
        JSON.stringify([
          map instanceof Map,
          map.size,
          steps.map(({ n }) => [map.get(`k${n}`), map.has(`k${n}`)]),
          [...map],
          [...map.keys()],
        ]);
      return pairs.every(([version, copy]) => shown(version) === shown(copy));
    }),
    RUNS,
  );
  t.pass();
});

test('a list of messages changes like an array, also if users share an id', async (t) => {
  const step = fc.tuple(fc.constantFrom('push', 'push', 'prepend', 'edit', 'delete', 'trim'), fc.nat(3), fc.nat(1));
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: 'max' }), (steps) => {
      const list = new MessageList();
      let plain: Message[] = [];
      for (const [i, [action, n, user]] of steps.entries()) {
        const message = { id: `${n}`, user: `${user}`, channel: 'room', data: i, position: '', time: i };
        if (action === 'push') list.push(message);
        if (action === 'prepend') list.prepend([message]);
        if (action === 'edit') list.edit(message);
        if (action === 'delete') list.onDeleted({ id: message.id, position: '' });
        if (action === 'trim') list.trim(n);
        plain = {
          push: [...plain, message],
          prepend: [message, ...plain],
          edit: plain.map((other) => withEdit(other, message)),
          delete: plain.filter(({ id }) => id !== message.id),
          trim: plain.slice(Math.max(0, plain.length - n)),
        }[action];
        t.deepEqual(list.messages, plain);
        t.is(
          list.has({ id: '0', user: message.user }),
          plain.some(({ id, user }) => id === '0' && user === message.user),
        );
      }
    }),
    RUNS,
  );
});
