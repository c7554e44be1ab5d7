/** How much longer the compiler takes for an app with 100 patterns and 500 calls once their types are registered. */
import { COMPILERS, compile } from '../../test/types/compile.js';

const PATTERNS = 100;
const RUNS = 5;

const forEachPattern = (line: (i: number) => string): string =>
  Array.from({ length: PATTERNS }, (_, i) => line(i)).join('\n');

const APP = `
  import { z } from 'zod';
  import { createNode } from 'halod';
  import { connect } from 'halod/client';
  import { useChannel } from 'halod/react';
  declare const id: string;
  const channels = { ${forEachPattern((i) => `'topic${i}:*': { schema: z.object({ field${i}: z.string(), count: z.number() }) },`)} };
  const node = await createNode({ channels });
  const client = connect('/halod');
  ${forEachPattern(
    (i) => `
    node.publish(\`topic${i}:\${id}\`, { field${i}: '', count: 1 });
    node.consume('group', { match: 'topic${i}:*' }, (m) => m.data);
    client.subscribe('topic${i}:1').on('message', (m) => m.data);
    client.history(\`topic${i}:\${id}\`);
    useChannel(\`topic${i}:\${id}\`);`,
  )}`;
const DECLARATION = `declare module 'halod/client' { interface Register { channels: typeof channels } }`;

async function secondsFor(code: string, compiler: string): Promise<number> {
  const app = {
    files: { 'app.ts': code },
    packages: ['zod', '@types/node'],
    flags: ['--skipLibCheck', '--types', 'node'],
  };
  const start = performance.now();
  const errors = await compile(app, compiler);
  if (errors !== '') throw new Error(errors);
  return (performance.now() - start) / 1_000;
}

const medianOf = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1]!;

for (const [age, compiler] of Object.entries(COMPILERS)) {
  const plain: number[] = [];
  const typed: number[] = [];
  process.stdout.write(`the ${age} TypeScript `);
  for (let run = 0; run < RUNS; run++) {
    plain.push(await secondsFor(APP, compiler));
    typed.push(await secondsFor(APP + DECLARATION, compiler));
    process.stdout.write('.');
  }
  const [before, after] = [medianOf(plain), medianOf(typed)];
  console.log(
    ` ${before.toFixed(2)} s without the declaration, ${after.toFixed(2)} s with it: ${(after / before).toFixed(2)} times`,
  );
}
