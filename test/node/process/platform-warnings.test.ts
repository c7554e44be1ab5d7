import { createRequire } from 'node:module';
import test from 'ava';
import { platformWarnings } from '../../../lib/node/process/platform-warnings.js';

const { engines } = createRequire(import.meta.url)('halod/package.json') as { engines: { node: string } };
const OLDEST = Number(engines.node.replace('>=', ''));
const TOO_OLD = `${OLDEST - 1}.9.0`;

test('a node warns of a version of Node that the package does not support', (t) => {
  t.regex(platformWarnings({ node: TOO_OLD }).join(), new RegExp(`install Node ${OLDEST} or later`));
  t.deepEqual(platformWarnings({ node: `${OLDEST}.0.0` }), []);
});

test('the version of Node that Bun or Deno imitates does not matter', (t) => {
  t.deepEqual(platformWarnings({ node: TOO_OLD, bun: '1.5.0' }), []);
  t.deepEqual(platformWarnings({ node: TOO_OLD, deno: '2.5.0' }), []);
});
