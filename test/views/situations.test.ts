/** One table of situations for React, Vue and Svelte, with a real node. Each page is rendered on the server, and then hydrated. */
import './library.js';
import { mock } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { connect, type HalodError, type Message } from '../../lib/client/index.js';
import { type CreateNodeOptions, createNode, type Node } from '../../lib/index.js';
import { Relay } from '../connectors/relay.js';
import { until } from '../node/running.js';
import type { HookCall, HookResult, PageContent, UiLibrary } from './library.js';

// imported last, because they look for a DOM when they are loaded
const LIBRARIES = await Promise.all([import('./react.js'), import('./vue.js'), import('./svelte.js')]);

/** What its hook returned to the most recently rendered component. */
let result: HookResult;
/** The text of each render. */
let rendered: string[] = [];

function component(hook: HookCall['hook'], textOf: (result: HookResult) => string) {
  return (channel?: unknown, second?: unknown, third?: unknown): HookCall => {
    const text = (newest: HookResult): string => {
      result = newest;
      const shown = textOf(newest).trim();
      rendered.push(`${channel}: ${shown}`);
      return shown;
    };
    return { hook, channel, second, third, text };
  };
}

const listed = ({ data, pending }: HookResult['messages'][number]): string => (pending ? `(${data})` : `${data}`);
const list = component('useChannel', ({ status, messages }) => `${status} ${messages.map(listed)}`);
const keys = component('useChannelState', ({ status, state }) => `${status} ${[...state.keys()]}`);
const answer = component('useStream', ({ status, text }) => `${status} ${text}`);
const people = component(
  'usePresence',
  ({ members, error }) =>
    `[${members.map(({ user, state = {} }) => user + Object.values(state))}] ${error ? 'error' : ''}`,
);
const listener = component('useMessages', () => 'listening');
const store = component('useMessages', ({ status, error }) => `${status} ${(error as HalodError)?.code ?? ''}`);
const banner = component('useConnection', ({ status }) => status);
const chosen = component('useChosenChannels', ({ status, channels }) => `${status} ${channels ?? 'unknown'}`);
const name = component('useClient', ({ user, publish }) => `${user} ${typeof publish}`);

const connectionsOf = (node: Node): number => node.core.cluster().nodes[0]!.connections;

async function untilAnswered(ask: () => Promise<boolean>, what: string): Promise<void> {
  for (let tries = 0; !(await ask()); tries++) {
    if (tries === 3_000) throw new Error(`waited in vain for ${what}`);
    await sleep(10);
  }
}

/** The page's user is the current `login`, as with a cookie. */
async function openPage(t: ExecutionContext, library: UiLibrary, calls: HookCall[], more: CreateNodeOptions = {}) {
  const authorize = (_who: unknown, _action: unknown, channel: string): boolean => channel !== 'secret';
  const node: Node = await createNode({ port: 0, authenticate: () => ({ user: content.login }), authorize, ...more });
  let content: PageContent = { login: 'alice', options: { url: node.url }, calls };
  const logs = [mock.method(console, 'warn'), mock.method(console, 'error')];
  const target = document.createElement('main');
  const text = (): string => Array.from(target.querySelectorAll('p'), (p) => p.textContent).join(' / ');
  // outside a browser, `connect` would throw for the default URL
  target.innerHTML = await library.renderOnServer({ ...content, options: {} });
  const serverText = text();
  rendered = [];
  const { update, unmount } = library.hydrate(target, content);
  await until(() => rendered.length >= calls.length, 'hydration');
  t.teardown(() => node.close());
  const change = (changes: Partial<PageContent>): Promise<void> => {
    content = { ...content, ...changes };
    return update(content);
  };
  return {
    node,
    serverText,
    logged: (): unknown[] => logs.flatMap((log) => log.mock.calls.map((call) => call.arguments)),
    change,
    show: (...next: HookCall[]) => change({ calls: next }),
    async shows(expected: string): Promise<void> {
      await until(() => text() === expected, expected).catch(() => undefined);
      t.is(text(), expected);
    },
    async leave(): Promise<void> {
      unmount();
      await until(() => connectionsOf(node) === 0, 'all connections to close');
      const lines = logs.flatMap((log) => log.mock.calls.map((call) => String(call.arguments[0])));
      mock.reset();
      t.deepEqual(
        lines.filter((line) => !/^halod: |^\(node:/.test(line)),
        [],
        'the library has not complained',
      );
    },
  };
}

type Open = (calls: HookCall[], options?: CreateNodeOptions) => ReturnType<typeof openPage>;

const SITUATIONS: Record<string, (t: ExecutionContext, open: Open, library: UiLibrary) => Promise<void>> = {
  async 'a server renders every hook without a connection, and the page takes over'(t, open) {
    const page = await open([name(), list('a'), keys('a'), answer('a'), people('a'), listener('a', () => {})]);
    t.is(page.serverText, 'undefined function / connecting / connecting / connecting / [] / listening');
    await page.shows('undefined function / connected / connected / streaming / [alice] / listening');
    t.is(connectionsOf(page.node), 1);
  },

  async 'components share a list, in which a message is pending until it is stored or refused'(t, open, library) {
    let isHeld = true;
    const onPublish: CreateNodeOptions['onPublish'] = async (_who, _channel, data) => {
      await until(() => !isHeld, 'the release');
      return data !== 'bad';
    };
    const page = await open([list(null)], { onPublish });
    for (const n of [1, 2]) await page.node.publish('a', n);
    await page.show(list('a', { last: 1 }), list('a', { last: 1 }));
    await page.shows('connected 2 / connected 2');
    const draft = [3];
    const sent = Promise.all([result.publish(draft), t.throwsAsync(result.publish('bad'))]);
    // the other libraries change their state in place
    if (library.name !== 'React') draft.pop();
    await page.shows('connected 2,(3),(bad) / connected 2,(3),(bad)');
    isHeld = false;
    await sent;
    t.false(await result.loadOlder());
    await page.shows('connected 1,2,3 / connected 1,2,3');
  },

  async 'hooks follow their channel, never show the previous one, and leave it'(t, open) {
    const heard: unknown[] = [];
    const hear = ({ data }: Message): number => heard.push(data);
    const all = (channel: string | null) => [
      list(channel),
      answer(channel),
      people(channel, { mood: '!' }),
      listener(channel, hear),
    ];
    const page = await open(all(null));
    for (const channel of ['a', 'b']) {
      await page.show(...all(channel));
      await page.shows('connected / streaming / [alice!] / listening');
      await page.node.publish(channel, `in-${channel}`);
      await page.shows(`connected in-${channel} / streaming in-${channel} / [alice!] / listening`);
    }
    t.notRegex(rendered.join('\n'), /^b: .*in-a/m);
    t.deepEqual(heard, ['in-a', 'in-b']);
    await page.show();
    for (const channel of ['a', 'b'])
      await untilAnswered(async () => (await page.node.presence(channel)).count === 0, `${channel} to be left`);
  },

  async 'keys are set and removed, and a pattern shows their channel'(_, open) {
    const page = await open([keys('order:1')]);
    const { set, remove } = result;
    await page.show(keys('order:1'), keys({ match: 'order:*' }));
    await set('paid', true);
    await page.shows('connected paid / connected order:1');
    await remove('paid');
    await page.shows('connected / connected');
  },

  async 'a refused or invalid channel is an error of its hook'(_, open) {
    const page = await open([list('a')]);
    for (const channel of ['secret', '']) {
      await page.show(list(channel), keys(channel), answer(channel), people(channel, { mood: '!' }));
      await page.shows('closed / closed / failed / [] error');
    }
  },

  async 'a presence state that cannot be sent is an error until the next good one'(_, open) {
    const page = await open([people('a', { n: 'x'.repeat(2_000) })]);
    await page.shows('[alice] error');
    for (const [n, bad] of ['x'.repeat(2_000), 1n].entries()) {
      await page.show(people('a', { n }));
      await page.shows(`[alice${n}]`);
      await page.show(people('a', { n: bad }));
      await page.shows(`[alice${n}] error`);
    }
  },

  async 'a late call goes to its own channel, and never out as the next user'(t, open) {
    const page = await open([name()]);
    const late: (() => Promise<unknown>)[] = [];
    const keep = (call: (kept: HookResult) => Promise<unknown>): number => late.push(call.bind(null, result));
    // this client has not connected yet
    keep((client) => client.publish('a', {}));
    await page.change({ login: 'bob', calls: [list('a')] });
    keep(({ publish }) => publish('late'));
    keep(({ loadOlder }) => loadOlder());
    await page.show(keys('b'));
    keep(({ set }) => set('key', 1));
    await late[1]!();
    await page.show(answer('c'));
    keep(({ stop }) => stop());
    await page.change({ login: 'cy', calls: [people('a')] });
    await page.shows('[cy]');
    for (const call of late) await t.throwsAsync(call, { message: /closed/ });
    t.deepEqual(
      (await page.node.history('a')).messages.map(({ user }) => user),
      ['bob'],
    );
  },

  async "the app's own client stays open"(t, open) {
    const page = await open([name()]);
    const client = connect(page.node.url);
    await page.change({ login: 'bob', options: { client }, calls: [people('a')] });
    await page.shows('[bob]');
    await page.change({ login: '', options: {}, calls: [] });
    // a provider closes its own client in a timer without a delay
    await sleep(0);
    await t.notThrowsAsync(client.publish('a', 1));
    await client.close();
  },

  async "hooks come and go on a channel that the server chose, without disturbing the client's listener"(t, open) {
    const options = { subscriptions: () => ['a'], authorize: () => false };
    const page = await open([name()], options);
    const heard: unknown[] = [];
    await result.on('message', ({ data }) => heard.push(data)).ready();
    await page.node.publish('a', 'v', { key: 'k' });
    for (const text of ['x', 'xx']) {
      await page.node.publish('a', 'x');
      await page.show(list('a', { last: 5 }), answer('a'), keys('a'), people('a', { mood: '!' }));
      await page.shows(`connected ${[...text]} / streaming ${text} / connected k / [alice!]`);
      await page.show();
      await untilAnswered(async () => !JSON.stringify(await page.node.presence('a')).includes('mood'), 'the clean-up');
    }
    await page.show(list('a'), people('a'));
    await page.shows('connected / [alice]');
    await page.node.publish('a', 'y');
    await page.shows('connected y / [alice]');
    t.deepEqual(heard, ['v', 'x', 'x', 'y']);
  },

  async 'hooks that were refused or removed reopen when the server chooses their channel'(t, open) {
    let rooms: string[] = [];
    const heard: unknown[] = [];
    const hear = ({ data }: Message): number => heard.push(data);
    const page = await open(
      [people('a', { mood: '!' }), list('a', { last: 5 }), list('a'), keys('a'), answer('a'), listener('a', hear)],
      { subscriptions: () => rooms, authorize: () => false },
    );
    const chooseAndSay = async (chosen: string[], text: string): Promise<void> => {
      rooms = chosen;
      await page.node.refresh('alice');
      await page.node.publish('a', text);
    };
    await page.node.publish('a', 'v', { key: 'k' });
    await page.node.publish('a', '1');
    await page.shows('[] error / closed / closed / closed / failed / listening');
    await chooseAndSay(['a'], '2');
    await page.shows('[alice!] / connected 1,2 / connected 2 / connected k / streaming 12 / listening');
    await until(() => heard.includes('2'), 'the listener');
    await chooseAndSay([], '3');
    await page.shows('[] error / closed 1,2 / closed 2 / closed k / failed 12 / listening');
    await chooseAndSay(['a'], '4');
    await page.shows('[alice!] / connected 1,2,3,4 / connected 2,3,4 / connected k / streaming 1234 / listening');
    await until(() => heard.includes('4'), 'the listener');
    t.deepEqual(heard, ['2', '4']);
  },

  async 'hooks that were refused or kicked reopen when a refresh allows their channel'(_, open) {
    let [isMember, mayUsePattern] = [false, false];
    const heard: unknown[] = [];
    const hear = ({ data }: Message): number => heard.push(data);
    const calls = [
      people('a', { mood: '!' }),
      list('a', { last: 1 }),
      keys('a'),
      keys({ match: 'a*' }),
      listener('a', hear),
    ];
    const page = await open([], {
      authorize: (_who, _action, _channel, pattern) => (pattern ? mayUsePattern : isMember),
    });
    const endWaitForPage = () => page.node.publish('another', 1);
    await page.node.publish('a', 'v', { key: 'k' });
    for (const transport of ['websocket', 'sse', 'poll'] as const) {
      [isMember, mayUsePattern] = [false, false];
      await page.node.publish('a', 'x');
      await page.change({ calls, login: transport, options: { url: page.node.url, transports: [transport] } });
      await page.shows('[] error / closed / closed / closed / listening');
      const invite = async (): Promise<void> => {
        [isMember, mayUsePattern] = [true, true];
        await page.node.refresh(transport);
        await endWaitForPage();
        await page.shows(`[${transport}!] / connected x / connected k / connected a / listening`);
        await page.node.publish('a', transport, { keep: false });
        await until(() => heard.splice(0).includes(transport), 'the listener');
      };
      await invite();
      isMember = false;
      await page.node.kick(transport, 'a');
      await endWaitForPage();
      await page.shows('[] error / closed x / closed k / connected / listening');
      await invite();
    }
  },

  async 'a refused hook tries again after a reconnect, because it may have missed a refresh'(t, open) {
    let [isMember, role] = [false, 'guest'];
    const authenticate = () => ({ user: 'alice', info: { role } });
    const page = await open([list('a')], { authenticate, authorize: () => isMember, recheckEvery: '100ms' });
    await page.shows('closed');
    // a new `info` makes the client reconnect
    [isMember, role] = [true, 'member'];
    await page.shows('connected');
    t.is(result.error, undefined);
  },

  async 'a page shows each chosen channel, and a change of rooms is not an error'(t, open) {
    let rooms: string[] = [];
    const each = (room: string) => [
      list(room, { last: 5 }),
      people(room, { mood: '!' }),
      keys(room),
      listener(room, () => {}),
    ];
    const page = await open([{ ...chosen(), each }], { subscriptions: () => rooms, authorize: () => false });
    t.is(page.serverText, 'connecting unknown');
    for (const room of ['a', 'b']) await page.node.publish(room, `in-${room}`);
    const loggedBefore = page.logged();
    for (const transport of ['websocket', 'sse', 'poll'] as const) {
      rooms = [];
      await page.change({ login: transport, options: { url: page.node.url, transports: [transport] } });
      await page.shows('connected');
      for (const room of ['a', 'b']) {
        rooms = [room];
        await page.node.refresh(transport);
        await page.shows(`connected ${room} / connected in-${room} / [${transport}!] / connected / listening`);
      }
      t.deepEqual((await page.node.userInfo(transport)).refusals, []);
    }
    t.notRegex(rendered.join('\n'), /closed|error/);
    t.deepEqual(page.logged(), loggedBefore);
  },

  async 'the list of chosen channels says why the client has closed'(t, open) {
    const page = await open([chosen()], { subscriptions: () => ['b', 'a'] });
    await page.shows('connected a,b');
    await page.node.disconnect('alice');
    await page.shows('closed a,b');
    t.like(result.error, { code: 'forbidden' });
  },

  async 'a store of the app is reset at first and after a gap, but not after a reconnect'(t, open) {
    const events: unknown[] = [];
    let isOffline = false;
    const authenticate = () => until(() => !isOffline, 'the network').then(() => ({ user: 'bob' }));
    const page = await open([], { history: 2, authenticate });
    await page.node.publish('a', 'earlier');
    const { port } = new URL(page.node.url);
    const network = await Relay.start(t, Number(port));
    const call = store('a', ({ data }: Message) => events.push(data), { onReset: () => events.push('reset') });
    const options = { url: page.node.url.replace(port, String(network.port)) };
    await page.change({ login: 'bob', options, calls: [banner(), call, store('secret', () => {})] });
    await page.shows('connected / connected / closed forbidden');
    for (const missed of [[1], [2, 3, 4]]) {
      isOffline = true;
      network.cut();
      await page.shows('connecting / connecting / closed forbidden');
      for (const n of missed) await page.node.publish('a', n);
      isOffline = false;
      await page.shows('connected / connected / closed forbidden');
      await until(() => events.includes(missed.at(-1)), 'the messages');
    }
    t.deepEqual(events, ['reset', 1, 'reset', 3, 4]);
    await page.node.disconnect('bob');
    await page.shows('closed / closed forbidden / closed forbidden');
  },

  async 'a hook over the limit of channels reports that, and waits for room'(_, open) {
    const page = await open([], { clientChannels: 1 });
    const calls = [store('a', () => {}), store('b', () => {})];
    await page.change({ login: 'bob', options: { url: page.node.url, clientChannels: 1 }, calls });
    await page.shows('connected / connecting too-many');
    await page.show({ ...calls[0]!, channel: null }, calls[1]!);
    await page.shows('connecting / connected');
  },

  async 'a stream skips null, and can be stopped'(_, open) {
    const page = await open([answer('a')]);
    const writer = page.node.writable('a').getWriter();
    for (const chunk of ['x', null, 'y']) await writer.write(chunk);
    await page.shows('streaming xy');
    await result.stop();
    await page.shows('stopped xy');
    await writer.abort();
  },

  async 'an empty stream fails unless it has a writer, and goes on if one comes late'(_, open) {
    const page = await open([name()]);
    const { setTimeout } = globalThis;
    let waits = 0;
    mock.method(globalThis, 'setTimeout', (run: () => void, ms: number, ...rest: []) => {
      if (ms !== 15_000 || !new Error().stack!.includes('awaitWriter')) return setTimeout(run, ms, ...rest);
      waits++;
      return setTimeout(run, 20);
    });
    for (const transport of ['websocket', 'sse'] as const) {
      const [slow, late] = [`slow:${transport}`, `late:${transport}`];
      const writer = page.node.writable(slow).getWriter();
      const history = `${page.node.url}/v1/history/${slow}?writer=1`;
      await untilAnswered(async () => (await (await fetch(history)).json()).hasWriter, 'the first heartbeat');
      waits = 0;
      await page.change({
        login: transport,
        options: { url: page.node.url, transports: [transport] },
        calls: [answer(slow), answer(late)],
      });
      await until(() => waits > 5, 'several checks');
      await page.shows('streaming / failed');
      await Promise.all([writer.close(), page.node.publish(late, 'x')]);
      await page.shows('done / streaming x');
    }
  },

  async 'changes of many channels that arrive together are rendered together'(_, open) {
    const channels = ['a', 'b', 'c'];
    const page = await open(channels.map((channel) => list(channel)));
    await page.shows('connected / connected / connected');
    const renders: (() => void)[] = [];
    const { setTimeout } = globalThis;
    mock.method(globalThis, 'setTimeout', (run: () => void, ms: number, ...rest: []) =>
      ms === 16 && new Error().stack!.includes('renderSoon') ? renders.push(run) && {} : setTimeout(run, ms, ...rest),
    );
    await page.node.publishToMany(channels, 1);
    await until(() => renders.length === channels.length, 'the messages');
    renders[0]!();
    await page.shows('connected 1 / connected 1 / connected 1');
  },
};

/** Svelte has no way to hide a component. */
const WHILE_HIDDEN: typeof SITUATIONS = {
  async 'hidden components leave their channels, keep text that the nodes have dropped, and catch up'(_, open) {
    const page = await open([answer('done'), answer('open'), people('a', { mood: '!' })], { history: 1 });
    await page.shows('streaming / streaming / [alice!]');
    await page.node.publishToMany(['done', 'open'], 'x');
    await page.shows('streaming x / streaming x / [alice!]');
    await page.node.publish('done', null, { end: true });
    await page.shows('done x / streaming x / [alice!]');
    await page.change({ isHidden: true });
    await untilAnswered(async () => (await page.node.presence('open')).count === 0, 'the channel to be left');
    await page.node.publish('open', 'y', { end: true });
    await page.change({ isHidden: false });
    await page.shows('done x / done xy / [alice!]');
  },
};

for (const { library } of LIBRARIES) {
  for (const [title, situation] of Object.entries({ ...SITUATIONS, ...(library.canHide && WHILE_HIDDEN) })) {
    test.serial(`${library.name}: ${title}`, async (t) => {
      let page: ReturnType<Open> | undefined;
      try {
        await situation(t, (calls, options) => (page = openPage(t, library, calls, options)), library);
      } finally {
        await (await page)?.leave();
      }
    });
  }
}
