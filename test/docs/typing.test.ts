/** The typing indicator from the page on presence, run as it is printed, with real clients and a timer that the test fires. */
import test from 'ava';
import { connect } from '../../lib/client/index.js';
import { startNode, until } from '../node/running.js';
import { evaluate, readBlocks } from './recipes.js';

const { code } = (await readBlocks()).find(({ section }) => section === 'Show a typing indicator')!;

test('the mark stays when a second tab opens, and ends when the user stops typing', async (t) => {
  const node = await startNode(t);
  const openTab = async (user: string) => {
    const client = connect(node.url, { user });
    t.teardown(() => client.close());
    const room = client.subscribe('room', { presence: { typing: false } });
    const [lines, timers] = [[] as string[], new Set<() => void>()];
    const given = {
      room,
      console: { log: (line: string) => lines.push(line) },
      setTimeout: (run: () => void) => timers.add(run) && run,
      clearTimeout: (run: () => void) => timers.delete(run),
    };
    return { room, lines, timers, onInput: await evaluate<() => void>(code, given, 'onInput') };
  };
  const [alice, bob] = [await openTab('alice'), await openTab('bob')];
  bob.onInput();
  bob.onInput();
  await until(() => alice.lines.at(-1) === 'Typing: bob', 'the mark');

  alice.lines.length = 0;
  await openTab('bob');
  await until(() => alice.room.members.some(({ states }) => states.length === 2), 'the second tab');
  t.deepEqual([...new Set(alice.lines)], ['Typing: bob']);

  t.is(bob.timers.size, 1);
  for (const run of bob.timers) run();
  await until(() => alice.lines.at(-1) === 'Typing: ', 'the end of the mark');
});
