/** The manual's recipes start a node that works. test/surroundings/logins.long.test.ts tries those with a login. */
import { mkdir, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import test from 'ava';
import express from 'express';
import { z } from 'zod';
import { freePort } from '../../bench/harness/servers.js';
import { traceNode } from '../../lib/adapters/opentelemetry/index.js';
import { streamStore } from '../../lib/adapters/resumable-stream/index.js';
import { nodeCommand, startNodeProcess } from '../../lib/cli/start/processes.js';
import { emptyFolder } from '../compat/stored.js';
import { call, post } from '../node/running.js';
import { PATIENCE_MS } from '../process/started.js';
import { hasLogin, readBlocks, startCommandsIn, startsNode } from './recipes.js';
import { listen, SECRET, startRecipe } from './start-recipe.js';

/** test/tutorial and code.long.test.ts run the programs of these pages whole. */
const RUN_ELSEWHERE = /^README|^docs\/(?:tutorial|getting-started|testing|guarantees)\./;
/** Commands with these options need other machines, or a database. */
const NEEDS_OTHERS = ['--host', '--seed', '--config'];
const GIVEN = {
  express,
  z,
  traceNode,
  streamStore,
  createResumableStreamContext: () => undefined,
  waitUntil: undefined,
  eventsAfter: () => [],
};

const blocks = (await readBlocks()).filter(({ page, language }) => !RUN_ELSEWHERE.test(page) && language !== 'diff');
const programs = blocks.filter(({ code }) => startsNode(code) && !hasLogin(code));
const commands = blocks
  .flatMap(({ page, code }) => startCommandsIn(code).map((words) => ({ page, words })))
  .filter(({ words }) => !words.some((word) => NEEDS_OTHERS.includes(word)));

test('the recipes are found', (t) => {
  t.true(programs.length > 10 && commands.length > 8);
});

for (const { page, section, code } of programs)
  test.serial(`${page}, "${section}": the node starts, and stores a message`, async (t) => {
    // a recipe that does not create its server may still tell it to listen
    const server = code.includes('server.listen(') ? createServer() : undefined;
    const node = await startRecipe(t, code, { ...GIVEN, server });
    await node.publish('news', 'hi');
    t.like((await node.history('news')).messages, [{ data: 'hi' }]);
  });

for (const { page, words } of commands)
  test.serial(`${page}: halod ${words.join(' ')}`, async (t) => {
    const folder = await emptyFolder(t);
    const app = await listen(
      t,
      createServer((_request, response) => response.end()),
    );
    const args: string[] = [];
    for (const [i, word] of words.entries()) {
      const flag = words[i - 1] ?? '';
      const isPath = flag.endsWith('-file') || flag === '--data';
      args.push(isPath ? join(folder, word) : word.replace(':8000', `:${(app.address() as AddressInfo).port}`));
      if (!flag.endsWith('-file')) continue;
      await mkdir(dirname(join(folder, word)), { recursive: true });
      await writeFile(join(folder, word), `${SECRET}${flag}`);
    }
    // not port 0, on which a node may do without what it needs elsewhere
    const data = args[0] === 'start' ? ['--data', join(folder, 'instead-of-the-default')] : [];
    const command = nodeCommand([...data, ...args.slice(1), '--port', String(await freePort())]).with(2, args[0]!);
    const node = await startNodeProcess(command, { readyTimeoutMs: PATIENCE_MS });
    t.teardown(() => node.kill('SIGKILL'));
    const headers = words.includes('--api-key-file') ? { authorization: `Bearer ${SECRET}--api-key-file` } : {};
    await post(node, '/v1/publish', { channel: 'news', data: 'hi' }, headers);
    t.like((await call(node, '/v1/history/news', { headers })).body.messages, [{ data: 'hi' }]);
  });
