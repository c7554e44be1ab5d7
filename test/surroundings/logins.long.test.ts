/** Finds the manual's recipes with a login, and runs them with the real libraries: only a room's members may read it. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { extname, join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import cookieSession from 'cookie-session';
import express from 'express';
import { nodeCommand, startNodeProcess } from '../../lib/cli/start/processes.js';
import { type ClientOptions, connect } from '../../lib/client/index.js';
import { type Authenticate, createToken, type Node } from '../../lib/index.js';
import { ROOT } from '../architecture/sources.js';
import { evaluate, hasLogin, readBlocks, startCommandsIn, startsNode } from '../docs/recipes.js';
import { listen, SECRET, startRecipe } from '../docs/start-recipe.js';
import { testsThatNeed } from '../needs.js';
import { post, within } from '../node/running.js';
import { PATIENCE_MS } from '../process/started.js';
import { FOLDER, HAS_LOGINS, INSTALL_LOGINS, loadSessions } from './login-libraries.js';

const PYTHON = join(ROOT, 'node_modules/.python/bin/python');
const API_KEY = 'the api key of this test, which is long enough';
const TEXT = 'for members only';

const testWithLogins = testsThatNeed(HAS_LOGINS, INSTALL_LOGINS);
const testWithPythonTools = testsThatNeed(existsSync(PYTHON), 'run test/python/install');
const blocks = await readBlocks();

interface Login {
  /** The names that the recipe imports or assumes. */
  readonly given: object;
  credentialsOf(user: string): Promise<ClientOptions>;
}

for (const block of blocks.filter(({ code }) => startsNode(code) && hasLogin(code))) {
  const login = /getSession|getToken/.exec(block.code)?.[0] ?? 'its login';
  testWithLogins(`${block.page}, "${block.section}", with ${login}: only members read a room`, async (t) => {
    const { given, credentialsOf } = await loginFor(t, block.code);
    const node = await startQuietly(t, block.code, given);
    const room = roomOfBob(block.code);
    await node.publish(room, TEXT);
    await expectPrivate(t, node.url, room, await credentialsOf('bob'), await credentialsOf('carol'));
  });
}

// the commands for a cluster name the addresses and files of a real machine
for (const { page, section, code } of blocks)
  for (const args of startCommandsIn(code).filter(
    (words) => words.includes('secret') && !words.includes('--users-may') && !words.includes('--data'),
  ))
    test(`${page}, "${section}": only a token that lists a room reads it`, async (t) => {
      const url = await startCommand(t, args, 'room:1');
      const recipe = blockWith('docs/access.md', 'createToken(');
      const alice = await evaluate<string>(recipe, { createToken, readFileSync: () => SECRET }, 'token');
      const carol = await createToken({ user: 'carol', secret: SECRET, channels: ['room:2'] });
      await expectPrivate(t, url, 'room:1', withToken(alice), withToken(carol));
      const unlimited = await createToken({ user: 'carol', secret: SECRET });
      const refusal = args.includes('--token-require-channels') ? 'unauthorized' : 'forbidden';
      t.deepEqual(await tryReading(url, 'room:1', withToken(unlimited)), refusedAs(refusal));
    });

testWithPythonTools("a token of the recipe for Python reads only its user's order", async (t) => {
  const url = await startCommand(t, startCommandsIn(blockWith('docs/access.md', '--token-secret'))[0]!, 'order:17');
  const recipe = blockWith('docs/python.md', 'jwt.encode(');
  const script = `${recipe}\nprint(token_for(1, "17", "${SECRET}"), token_for(2, "18", "${SECRET}"))`;
  const [owner, other] = (await promisify(execFile)(PYTHON, ['-c', script])).stdout.trim().split(' ');
  await expectPrivate(t, url, 'order:17', withToken(owner!), withToken(other!));
});

testWithPythonTools('with the recipe for Django, only its owner reads a cart', async (t) => {
  const django = spawn(PYTHON, [join(FOLDER, 'django_site.py'), blockWith('docs/python.md', 'def halod_auth(')], {
    env: { HALOD_API_KEY: API_KEY, PYTHONPYCACHEPREFIX: join(ROOT, 'node_modules/.cache/python') },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  t.teardown(() => django.kill('SIGKILL'));
  const { port, cookies } = JSON.parse(String(await within(once(django.stdout, 'data'), 'Django', PATIENCE_MS)));
  const [args] = startCommandsIn(blockWith('docs/access.md', '--auth-url').replace(':8000', `:${port}`));
  const url = await startCommand(t, args!, 'cart:1');
  await expectPrivate(t, url, 'cart:1', { headers: { cookie: cookies[0] } }, { headers: { cookie: cookies[1] } });
});

function roomOfBob(code: string): string {
  if (code.includes('`answer:')) return 'answer:bob:1';
  return code.match(/(?<=')room:\w+(?=')/g)?.at(-1) ?? 'news';
}

async function expectPrivate(
  t: ExecutionContext,
  url: string,
  room: string,
  member: ClientOptions,
  outsider: ClientOptions,
): Promise<void> {
  const onTransport = async (transport: 'websocket' | 'sse' | 'poll'): Promise<void> => {
    const attempt = (credentials: ClientOptions) => tryReading(url, room, { ...credentials, transports: [transport] });
    const [asVisitor, asOutsider, asMember] = await Promise.all([attempt({}), attempt(outsider), attempt(member)]);
    t.deepEqual(asVisitor, refusedAs('unauthorized'), `a visitor, by ${transport}`);
    t.deepEqual(asOutsider, refusedAs('forbidden'), `another user, by ${transport}`);
    t.like(asMember, { history: TEXT, subscription: TEXT }, `a member, by ${transport}`);
  };
  await Promise.all([onTransport('websocket'), onTransport('sse'), onTransport('poll')]);
  const history = `${url}/v1/history/${room}`;
  t.is((await fetch(history)).status, 401);
  const altered = member.headers?.['cookie']?.replaceAll('=', '=x');
  if (altered) t.false((await fetch(history, { headers: { cookie: altered } })).ok, 'an altered cookie');
}

/** For each way of reading, a message's data or the code of the error. */
async function tryReading(url: string, room: string, options: ClientOptions): Promise<object> {
  const client = connect(url, options).on('state', () => undefined);
  client.on('error', () => undefined);
  const firstOf = async (messages: AsyncIterable<{ data: unknown }>): Promise<unknown> =>
    (await messages[Symbol.asyncIterator]().next()).value.data;
  const attempts = [
    client.history(room).then(({ messages }) => messages.at(-1)?.data),
    firstOf(client.subscribe(room, { last: 1 })),
    firstOf(client.subscribe({ match: '*' }, { after: 'start' })),
  ];
  const outcomes = Promise.all(attempts.map((attempt) => attempt.catch((error) => error.code)));
  const [history, subscription, pattern] = await within(outcomes, 'the answers').finally(() => client.close());
  return { history, subscription, pattern };
}

function refusedAs(code: string): object {
  return { history: code, subscription: code, pattern: code };
}

async function loginFor(t: ExecutionContext, code: string): Promise<Login> {
  if (code.includes('auth.api.getSession(')) return byCookie((await loadSessions()).withBetterAuth());
  if (code.includes('getToken(')) return byCookie((await loadSessions()).withAuthJs());
  if (code.includes('use: session')) return withCookieSession(t);
  if (code.includes('hooks.js')) return withHooksOfExample(code);
  if (code.includes('tokenSecret'))
    return { given: {}, credentialsOf: async (user) => withToken(await createToken({ user, secret: SECRET })) };
  // the recipe leaves `authenticate` to its reader
  if (/^ +authenticate,$/m.test(code)) {
    const authenticate: Authenticate = ({ headers }) => (headers.cookie ? { user: headers.cookie.slice(5) } : null);
    return { given: { authenticate }, credentialsOf: byName };
  }
  throw new Error('this recipe has a new kind of login; add it to `loginFor`');
}

function byCookie({ given, logIn }: { given: object; logIn(user: string): Promise<Response> }): Login {
  return {
    given,
    async credentialsOf(user) {
      const cookies = (await logIn(user)).headers.getSetCookie();
      return { headers: { cookie: cookies.map((each) => each.split(';')[0]).join('; ') } };
    },
  };
}

async function withCookieSession(t: ExecutionContext): Promise<Login> {
  const session = cookieSession({ secret: SECRET });
  const app = express().use(session);
  app.get('/login/:user', (req, res) => res.json(Object.assign(req.session!, req.params)));
  const { port } = (await listen(t, createServer(app))).address() as AddressInfo;
  const isMember = (user: string): boolean => user === 'bob';
  return byCookie({
    given: { app, session, isMember, express, cookieSession },
    logIn: (user) => fetch(`http://127.0.0.1:${port}/login/${user}`),
  });
}

/** A framework's recipe begins with its path in the example, from which it imports the hooks. */
async function withHooksOfExample(code: string): Promise<Login> {
  const [, file, hooks] = /^\/\/ (\S+)\n.*'(\S*hooks)\.js'/s.exec(code)!;
  const folders = ['next', 'sveltekit', 'nuxt', 'nest'].map((name) => join(ROOT, 'examples/frameworks', name));
  const folder = folders.find((each) => existsSync(join(each, file!)))!;
  const source = await readFile(join(folder, file!, '..', hooks + extname(file!)), 'utf8');
  return {
    given: await evaluate(source, {}, '{ authenticate, authorize, onPublish }'),
    credentialsOf: byName,
  };
}

async function byName(user: string): Promise<ClientOptions> {
  return { headers: { cookie: `user=${user}` } };
}

function withToken(token: string): ClientOptions {
  return { getToken: async () => token };
}

/** The recipe must start without a warning. */
async function startQuietly(t: ExecutionContext, code: string, given: object): Promise<Node> {
  // a node without a listener passes its warnings to the process, which also covers those before `createNode` resolves
  const warnings: string[] = [];
  const collect = ({ name, message }: Error): unknown => name === 'HalodWarning' && warnings.push(message);
  process.on('warning', collect);
  const node = await startRecipe(t, code, given);
  await node.publish('started', true);
  await setImmediate();
  process.off('warning', collect);
  t.deepEqual(warnings, []);
  return node.on('warning', () => undefined);
}

/** Runs `halod start` with the files `secret` and `key` that the manual assumes, and with a message in the room. */
async function startCommand(t: ExecutionContext, args: readonly string[], room: string): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'halod-logins-'));
  t.teardown(() => rm(folder, { recursive: true }));
  await Promise.all([writeFile(join(folder, 'secret'), SECRET), writeFile(join(folder, 'key'), API_KEY)]);
  const words = args.slice(1).map((word) => (word === 'secret' || word === 'key' ? join(folder, word) : word));
  const node = await startNodeProcess(nodeCommand([...words, '--port', '0']), { readyTimeoutMs: PATIENCE_MS });
  t.teardown(() => node.kill('SIGKILL'));
  await post(node, '/v1/publish', { channel: room, data: TEXT }, { authorization: `Bearer ${API_KEY}` });
  return node.url;
}

function blockWith(page: string, text: string): string {
  return blocks.find((block) => block.page === page && block.code.includes(text))!.code;
}
