import test from 'ava';
import { inheritedMemoryLimit } from '../../lib/config/cgroup-memory.js';

const limitWith = (groups: string, files: Record<string, string>) =>
  inheritedMemoryLimit((path) =>
    path === '/proc/self/cgroup' ? groups : (files[path.replace('/sys/fs/cgroup/', '')] ?? ''),
  );

test('with version 2 of control groups, the lowest limit of all ancestors counts', (t) => {
  const files = { 'a/b/c/memory.max': 'max\n', 'a/b/memory.max': '900\n', 'a/memory.max': '500\n' };
  t.is(limitWith('0::/a/b/c\n', files), 500);
  t.is(limitWith('0::/\n', { 'memory.max': '700\n' }), 700);
});

test('an ancestor that throttles its memory limits it too', (t) => {
  t.is(limitWith('0::/a/b\n', { 'a/memory.max': '900\n', 'a/memory.high': '500\n' }), 500);
});

test('with version 1, the limit is found on the host and inside a container', (t) => {
  const groups = '5:cpu:/other\n4:memory:/task/app\n0::/\n';
  const stat = 'cache 1\nhierarchical_memory_limit 500\nhierarchical_memsw_limit 900\n';
  t.is(limitWith(groups, { 'memory/task/app/memory.stat': stat }), 500);
  t.is(limitWith(groups, { 'memory/memory.stat': stat }), 500);
  t.is(limitWith('4:cpu,memory,pids:/task\n', { 'memory/task/memory.stat': stat }), 500);
});

test('there is no limit without control groups, or if none of them has one', (t) => {
  t.is(limitWith('', {}), Number.POSITIVE_INFINITY);
  t.is(limitWith('0::/a\n', { 'a/memory.max': 'max\n' }), Number.POSITIVE_INFINITY);
});
