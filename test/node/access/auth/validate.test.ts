import test, { type ExecutionContext } from 'ava';
import { z } from 'zod';
import { z as z3 } from 'zod/v3';
import type { StandardSchema } from '../../../../lib/config/options.js';
import { createNode } from '../../../../lib/index.js';
import { validate } from '../../../../lib/node/access/auth/validate.js';
import { post } from '../../running.js';

const answering = (result: unknown): StandardSchema => ({ '~standard': { validate: () => result as object } });
const run = (t: ExecutionContext, schema: StandardSchema, data: unknown) => validate(schema, data, t.fail);

test('an async check of zod runs once, and its failure refuses only the message', async (t) => {
  const asked: string[] = [];
  const check = async (name: string): Promise<boolean> => {
    asked.push(name);
    if (name === 'bad') throw new Error('the database is down');
    return true;
  };
  for (const schema of [z.string().refine(check), z3.string().refine(check)]) {
    t.is(await run(t, schema, 'good'), 'good');
    await t.throwsAsync(run(t, schema, 'bad'), { message: 'the database is down' });
    t.deepEqual(asked.splice(0), ['good', 'bad']);
  }
});

test('an output of undefined is refused, and any falsy `issues` means success', async (t) => {
  await t.throwsAsync(run(t, z.string().optional().catch(undefined), 1), { message: /does not fit/ });
  t.is(await run(t, answering({ value: 2, issues: null }), 1), 2);
  t.is(await run(t, answering({}), 1), undefined);
});

test('the node explains schemas that do not fit JSON', async (t) => {
  const channels = {
    date: { schema: z.object({ at: z.date() }) },
    coerced: { schema: z.object({ at: z.coerce.date() }) },
    bigint: { schema: z.unknown().transform(() => 1n) },
  };
  const node = await createNode({ port: 0, slots: 16, channels });
  t.teardown(() => node.close({ drain: false }));
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  for (const channel of Object.keys(channels)) {
    const { status } = await post(node, '/v1/publish', { channel, data: { at: new Date() } });
    t.is(status === 200, channel === 'coerced');
  }
  t.regex(warnings.join(), /z\.coerce\.date.*a schema returned what cannot be stored/);
});
