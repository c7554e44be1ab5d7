/**
 * Takes every recipe of the manual, and leaves out each of its options in turn. The node must then refuse to start, or let
 * in nobody who was kept out before. That also holds through an nginx on the same machine.
 */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import type { ExecutionContext } from 'ava';
import { z } from 'zod';
import { freePort, isReleased } from '../../bench/harness/servers.js';
import { nodeCommand, startNodeProcess } from '../../lib/cli/start/processes.js';
import { type CreateNodeOptions, createNode, createToken, HalodError } from '../../lib/index.js';
import { emptyFolder } from '../compat/stored.js';
import { FORWARDING_NGINX, SILENT_NGINX } from '../deploy/bare-nginx.js';
import { startProxy } from '../deploy/proxies.js';
import { findProgram, testsThatNeed } from '../needs.js';
import { PATIENCE_MS } from '../process/started.js';
import { evaluate, readBlocks, startCommandsIn, startsNode } from './recipes.js';
import { listen, SECRET } from './start-recipe.js';

const testWithNginx = testsThatNeed(findProgram('nginx'), 'install nginx');
const blocks = (await readBlocks()).filter(({ language }) => language !== 'diff');

/** Their only purpose is to narrow what another option grants. They may be left out, but not get lost. */
const NARROWING = ['onPublish', 'channels', '--publish-url'];
/** These need other machines, a database, or the whole process. */
const NOT_TRIED = ['seeds', 'sources', 'handleSignals', 'data', 'port', '--host', '--advertise', '--seed', '--port'];
const CHANNELS = ['room:1', 'room:2', 'news', 'news:1', 'answer:bob:1', '@alice', '#jobs'];
const OPERATOR_PATHS = ['/v1/backup', '/v1/channels', '/v1/users', '/metrics'];
const CLIENTS: Record<string, Record<string, string>> = {
  visitor: {},
  'bob by cookie': { cookie: 'bob' },
  'carol by cookie': { cookie: 'carol' },
  'bob by token': {
    authorization: `Bearer ${await createToken({ user: 'bob', secret: SECRET, channels: { sub: ['room:1'], pub: ['room:1'] } })}`,
  },
  'carol by token': { authorization: `Bearer ${await createToken({ user: 'carol', secret: SECRET })}` },
};

/** Starts a node, and resolves with what stops it. */
type Start = () => Promise<() => Promise<unknown>>;

/** Where each node of a test listens, and the proxies in front of that. */
async function setUpSite(t: ExecutionContext) {
  const port = await freePort();
  const direct = { url: `http://127.0.0.1:${port}` };
  const proxies = [await startProxy(t, SILENT_NGINX, [direct]), await startProxy(t, FORWARDING_NGINX, [direct])];
  return { port, urls: [direct, ...proxies].map(({ url }) => url) };
}

/** What each client can do. All of them claim to be alice. */
async function allowedAt(urls: readonly string[], path: string): Promise<string[]> {
  const allowed: string[] = [];
  for (const [client, credentials] of Object.entries(CLIENTS))
    for (const url of client === 'visitor' ? urls : urls.slice(0, 1)) {
      const attempt = async (what: string, target: string, init: RequestInit = {}): Promise<void> => {
        const headers = { ...credentials, 'content-type': 'application/json', connection: 'close' };
        const response = await fetch(`${url}${path}${target}${target.includes('?') ? '&' : '?'}user=alice`, {
          ...init,
          headers,
        });
        await response.body?.cancel();
        if (response.ok) allowed.push(`${client} may ${what}`);
      };
      await Promise.all([
        ...CHANNELS.flatMap((channel) => [
          attempt(`read ${channel}`, `/v1/history/${encodeURIComponent(channel)}`),
          attempt(`publish to ${channel}`, '/v1/publish', {
            method: 'POST',
            body: JSON.stringify({ channel, data: 7 }),
          }),
        ]),
        attempt('read *', '/v1/state?match=*'),
        ...OPERATOR_PATHS.map((target) => attempt(`call ${target}`, target)),
      ]);
    }
  return allowed;
}

/** Null if the start is refused because of its options. */
async function allowedWith(start: Start, urls: readonly string[], path: string): Promise<string[] | null> {
  await isReleased(Number(new URL(urls[0]!).port));
  const stop = await start().catch((error: Error & { code?: string }) => {
    if (error.code === 'bad-option') return null;
    throw error;
  });
  return stop && allowedAt(urls, path).finally(stop);
}

function checkWholeRecipe(t: ExecutionContext, allowed: string[] | null, hasPublicChannels: boolean): string[] {
  t.not(allowed, null, 'the recipe starts');
  const tooMuch = hasPublicChannels ? /^visitor may (?!read [a-z])|@alice|#|call/ : /^visitor|@alice|#|call/;
  t.deepEqual(
    allowed!.filter((right) => tooMuch.test(right)),
    [],
  );
  return allowed!;
}

/** Stands for the app's framework and libraries, which the options do not depend on. */
const anything: unknown = new Proxy(() => undefined, {
  get: (_, name) => (name === 'then' ? undefined : anything),
  apply: () => anything,
});

/** The options that a block passes to halod. Every login is replaced by a cookie that holds the user's name. */
async function optionsOf(code: string): Promise<Record<string, unknown>> {
  const capture = (options: object): never => {
    throw Object.assign(new Error('captured'), { options });
  };
  const isMember = (user: string, room: string): boolean => user === 'bob' && room === 'room:1';
  const given = {
    ...Object.fromEntries(
      [
        'server',
        'createServer',
        'express',
        'cookieSession',
        'session',
        'authenticate',
        'traceNode',
        'streamStore',
        'createResumableStreamContext',
        'waitUntil',
        'eventsAfter',
        'app',
        'db',
      ].map((name) => [name, anything]),
    ),
    createNode: capture,
    sharedNode: (options: object) => capture({ server: anything, ...options }),
    authorize: ({ user }: { user: string }, _action: string, room: string) => isMember(user, room),
    onPublish: () => undefined,
    channels: {},
    process: { argv: [], env: new Proxy({}, { get: () => SECRET }) },
    isMember,
    HalodError,
    z,
  };
  const thrown = await evaluate(
    code,
    given,
    code.includes('halodProvider') ? 'halodProvider.useFactory()' : undefined,
  ).catch((error) => error);
  const { options } = thrown as { options?: Record<string, unknown> };
  if (options === undefined) throw thrown;
  const login: CreateNodeOptions = {
    ...('use' in options && { use: (_request, _response, next) => next() }),
    ...('authenticate' in options && {
      authenticate: ({ headers }) => (headers.cookie ? { user: headers.cookie } : null),
    }),
  };
  return Object.fromEntries(Object.entries({ ...options, ...login }).filter(([name]) => !NOT_TRIED.includes(name)));
}

// a node on port 0 is open on purpose, and is closed without that option, like those of the other recipes
const programs = blocks.filter(({ code }) => startsNode(code) && !/createNode\(\{ port: 0\b/.test(code));

for (const [i, { page, section, code }] of programs.entries())
  testWithNginx(`${page}, "${section}" (${i}): no option that is left out or undefined lets anyone in`, async (t) => {
    const { port, urls } = await setUpSite(t);
    const recipe = await optionsOf(code);
    const tryWith = ({ server: hasServer, ...options }: Record<string, unknown>): Promise<string[] | null> => {
      const start: Start = async () => {
        const server = hasServer ? createServer().listen(port, '127.0.0.1') : undefined;
        const closeServer = async (): Promise<unknown> => server && once(server.close(), 'close');
        if (server) await once(server, 'listening');
        const node = await createNode({ ...options, ...(server ? { server } : { port }), slots: 16 }).catch(
          async (error) => {
            await closeServer();
            throw error;
          },
        );
        node.on('warning', () => undefined);
        return () => node.close({ drain: false }).then(closeServer);
      };
      return allowedWith(start, urls, hasServer ? '/halod' : '');
    };
    const before = checkWholeRecipe(t, await tryWith(recipe), 'anonymous' in recipe);
    for (const name of Object.keys(recipe)) {
      const { [name]: _, ...without } = recipe;
      // `authorize` also narrows the channels that a token lists
      const narrows = NARROWING.includes(name) || (name === 'authorize' && 'tokenSecret' in recipe);
      for (const options of [{ ...recipe, [name]: undefined }, ...(narrows ? [] : [without])])
        t.deepEqual((await tryWith(options))?.filter((right) => !before.includes(right)) ?? [], [], name);
    }
  });

/** Each flag with its value, if it has one. */
function flagsIn(words: readonly string[]): string[][] {
  return words
    .join(' ')
    .split(/ (?=--)/)
    .slice(1)
    .map((flag) => flag.split(' '));
}

/** Answers `--auth-url` for the cookie and bob's room, and `--publish-url` with a refusal. */
async function startApp(t: ExecutionContext): Promise<number> {
  const app = createServer(async (request, response) => {
    const { action, user, channel } = (await json(request)) as Record<string, string>;
    const isAllowed = action === 'connect' || (action !== undefined && user === 'bob' && channel === 'room:1');
    response.writeHead(isAllowed ? 200 : 403).end(JSON.stringify({ user: request.headers.cookie }));
  });
  return ((await listen(t, app)).address() as AddressInfo).port;
}

const commands = blocks.flatMap(({ page, code }) =>
  startCommandsIn(code).flatMap((words) => (words[0] === 'start' ? [{ page, words }] : [])),
);

for (const { page, words } of commands)
  testWithNginx(`${page}: no flag that is left out of halod ${words.join(' ')} lets anyone in`, async (t) => {
    const [{ port, urls }, appPort, folder] = [await setUpSite(t), await startApp(t), await emptyFolder(t)];
    const recipe: string[][] = [];
    for (const [flag, value] of flagsIn(words).filter(([name]) => !NOT_TRIED.includes(name!))) {
      const path = join(folder, flag!);
      if (flag!.endsWith('-file')) await writeFile(path, flag === '--token-secret-file' ? SECRET : SECRET + flag);
      const isPath = flag!.endsWith('-file') || flag === '--data';
      recipe.push([flag!, ...(value === undefined ? [] : [isPath ? path : value.replace(':8000', `:${appPort}`)])]);
    }
    const tryWith = (flags: string[][]): Promise<string[] | null> => {
      const start: Start = async () => {
        const command = nodeCommand(['--no-data', ...flags.flat(), '--port', String(port)]);
        const node = await startNodeProcess(command, { readyTimeoutMs: PATIENCE_MS });
        return () => {
          node.kill('SIGTERM');
          return node.exited;
        };
      };
      return allowedWith(start, urls, '');
    };
    const before = checkWholeRecipe(t, await tryWith(recipe), words.includes('--anonymous'));
    for (const flag of recipe.filter(([name]) => name !== '--cluster')) {
      const narrows = NARROWING.includes(flag[0]!);
      const flags = [...recipe.filter((other) => other !== flag), ...(narrows ? [[flag[0]!, '']] : [])];
      t.deepEqual((await tryWith(flags))?.filter((right) => !before.includes(right)) ?? [], [], flag[0]);
    }
  });

testWithNginx('the recipes are found', (t) => {
  t.true(programs.length > 20 && commands.length > 5);
});
