/** Every recipe says who may read. test/surroundings/logins.long.test.ts tries those with a login. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { ROOT } from '../architecture/sources.js';
import { hasLogin, readBlocks, startCommandsIn, startsNode, withoutComments } from './recipes.js';

/** These show one option or call, and leave the others to the reader's own node. */
const FRAGMENTS = [
  'docs/hooks.md: Validate with a schema',
  'docs/hooks.md: Reject or change a message',
  'docs/hooks.md: Save messages to your database',
];
/** A node for a test or a demonstration, on a free port of the loopback interface. */
const IS_LOCAL = /createNode\(\{ port: 0\b/;

async function readExamples(folder: string): Promise<{ name: string; code: string }[]> {
  const examples = [];
  for (const entry of await readdir(join(ROOT, folder), { withFileTypes: true })) {
    const name = `${folder}/${entry.name}`;
    if (entry.isDirectory() && !/^\.|^node_modules$/.test(entry.name)) examples.push(...(await readExamples(name)));
    else if (/\.[jt]sx?$/.test(name)) examples.push({ name, code: await readFile(join(ROOT, name), 'utf8') });
  }
  return examples;
}

const blocks = (await readBlocks()).map(({ page, section, code }) => ({ name: `${page}: ${section}`, code }));
const nodes = [...blocks, ...(await readExamples('examples'))].filter(({ code }) => startsNode(code));

test('every node in the manual and the examples states whether visitors may read', (t) => {
  const silent = nodes.filter(({ code }) => !/\banonymous: (?:true|false)\b/.test(withoutComments(code)));
  const names = silent.filter(({ code }) => !IS_LOCAL.test(code)).map(({ name }) => name);
  t.deepEqual(
    names.filter((name) => !FRAGMENTS.includes(name)),
    [],
  );
});

test('every node with a login turns visitors away, and limits its users to their channels', (t) => {
  const logins = nodes.filter(({ code }) => hasLogin(code));
  t.true(logins.length > 15);
  for (const { name, code } of logins) {
    t.regex(withoutComments(code), /\banonymous: false\b/, name);
    t.regex(withoutComments(code), /\bauthorize\b|\btokenRequireChannels: true\b/, name);
  }
});

test('every command with a login turns visitors away, and refuses tokens without channels', (t) => {
  for (const { name, code } of blocks)
    for (const command of startCommandsIn(code).map((words) => words.join(' '))) {
      if (/--token-secret|--token-jwks|--auth-url/.test(command)) t.regex(command, /--no-anonymous/, name);
      if (command.includes('--token-secret')) t.regex(command, /--token-require-channels/, name);
    }
});

test('the files for systemd and Docker Compose do the same', async (t) => {
  for (const name of ['halod.service', 'compose.yaml']) {
    const text = await readFile(join(ROOT, 'examples/deploy', name), 'utf8');
    t.regex(text, /HALOD_ANONYMOUS\W+false/, name);
    t.regex(text, /HALOD_TOKEN_REQUIRE_CHANNELS\W+true/, name);
  }
});
