/** The outbox under virtual time. Each `Tab` is a page; a reload is a new one with the same storage. */
import test from 'ava';
import { type ErrorCode, type ErrorSubcode, HalodError, withSubcode } from '../../../lib/base/errors.js';
import { dataOf, Outbox, type OutboxPorts } from '../../../lib/client/core/outbox.js';
import { type OutboxOptions, saveMessage } from '../../../lib/client/core/saved-message.js';
import { connect } from '../../../lib/client/index.js';
import type { PublishOutcome } from '../../../lib/wire/messages.js';
import { MemoryStorage } from '../../sim/model/memory-storage.js';
import { ScriptedClient } from './script.js';

const HOUR_MS = 3_600_000;

class Browser extends MemoryStorage {
  time = 1_800_000_000_000;
  tabs = 0;
  lock: OutboxPorts['lock'];
  afterRemoval = (): unknown => undefined;

  override removeItem(key: string): void {
    super.removeItem(key);
    this.afterRemoval();
  }

  /** Returns a function that writes the present values again, as a tab does that has not seen the changes since. */
  lateWrite(): () => void {
    const items = [...this.items];
    return () => {
      for (const [key, value] of items) this.setItem(key, value);
    };
  }
}

class Tab {
  readonly client: ScriptedClient;
  pending: unknown[] = [];
  /** The data and the code of each message that left with an error. */
  readonly unsent: string[] = [];
  readonly outcomes: string[] = [];
  readonly heldUp: string[] = [];
  readonly storageErrors: unknown[] = [];
  readonly #browser: Browser;
  readonly #options: OutboxOptions;
  readonly #outbox: Outbox;
  #ref = 0;

  constructor(browser: Browser, { user = 'ann', token }: { user?: string; token?: string } = {}) {
    this.#browser = browser;
    this.#options = { outbox: browser, user };
    this.client = new ScriptedClient(token === undefined ? {} : { token: { value: token } }).start();
    const random = ++browser.tabs / 101;
    this.#outbox = new Outbox(this.client.core, this.#options, {
      time: () => browser.time,
      random: () => random,
      lock: browser.lock,
      onHeldUp: (_saved, { code }) => this.heldUp.push(code),
      onPending: (messages) => {
        this.pending = messages.map(dataOf);
      },
      onUnsent: (saved, { code }) => this.unsent.push(`${dataOf(saved)} ${code}`),
      onStorageError: (error) => this.storageErrors.push(error),
    });
    this.client.core.onHeard = (message, now) => this.#outbox.onMessage(message, now);
    this.wait(0);
  }

  write(...texts: string[]): this {
    return this.writeTo('room', ...texts);
  }

  writeTo(channel: string, ...texts: string[]): this {
    for (const text of texts) {
      const item = { channel, data: JSON.stringify(text) };
      const key = saveMessage(this.#options, this.client.core, item, text, this.#browser.time);
      this.#outbox.add(key, (outcome) => this.outcomes.push('error' in outcome ? outcome.error.code : outcome.id));
    }
    return this.wait(0);
  }

  connect(user: string): this {
    this.client.accept({ user });
    return this.wait(0);
  }

  lose(): this {
    this.client.lose(this.client.newestConnection);
    return this.wait(1_000);
  }

  /** Unlike `wait`, it keeps the connection alive. */
  idle(ms: number): this {
    this.#browser.time += ms;
    this.client.advanceWithHeartbeats(this.client.newestConnection, ms);
    return this.wait(0);
  }

  wait(ms: number): this {
    this.#browser.time += ms;
    this.client.advance(ms);
    this.#outbox.step(this.client.now);
    return this;
  }

  /** The ids that were sent since the last call. */
  sent(): string[] {
    const frames = this.client.takeSent(this.client.newestConnection, 'publish');
    this.#ref = frames.at(-1)?.ref ?? this.#ref;
    return frames.map(({ messages }) => messages[0]!.id!);
  }

  /** Answers the latest attempt. */
  answer(code?: ErrorCode, text?: string, subcode?: ErrorSubcode): this {
    this.sent();
    const stored = { id: 'stored', channel: 'room', position: '1~', copies: 2 };
    const outcome: PublishOutcome = code
      ? { error: withSubcode(subcode, new HalodError(code, text)).toBody() }
      : stored;
    this.client.receive(this.client.newestConnection, { type: 'published', ref: this.#ref, results: [outcome] });
    return this.wait(0);
  }
}

const tokenOf = (sub: string): string => `e30.${Buffer.from(JSON.stringify({ sub })).toString('base64url')}.secret`;

test('messages outlast a reload and hours offline, and leave one at a time, in order, even if the clock was set back', (t) => {
  const browser = new Browser();
  new Tab(browser, { user: 'ann' }).write('z', 'y').wait(-HOUR_MS).write('x');
  browser.time += 9 * HOUR_MS;
  const tab = new Tab(browser, { user: 'ann' });
  t.deepEqual(tab.pending, ['z', 'y', 'x']);
  t.deepEqual([tab.connect('ann').sent(), tab.answer().sent(), tab.answer().sent()], [['z'], ['y'], ['x']]);
  t.deepEqual([tab.answer().pending, tab.unsent], [[], []]);
});

test('large messages take turns and get time to upload, while small ones in other channels pass them', (t) => {
  const tab = new Tab(new Browser()).connect('ann');
  for (const channel of 'abc') tab.writeTo(channel, channel.repeat(30_000));
  tab.writeTo('c', 'x').writeTo('d', 'y');
  const initials = (): string[] => tab.sent().map((id) => id[0]!);
  t.deepEqual(initials(), ['a', 'b', 'y']);
  t.deepEqual(tab.answer().idle(20_000).sent(), []);
  tab.idle(25_000);
  t.deepEqual(initials(), ['a', 'b']);
  tab.answer();
  t.deepEqual(initials(), ['c']);
});

test('a tab learns the outcome of a message that another tab has sent, and never sends it again', (t) => {
  const browser = new Browser();
  const offline = new Tab(browser, { user: 'ann' }).write('a', 'b');
  new Tab(browser).connect('ann').answer().answer('forbidden');
  browser.time += HOUR_MS / 2;
  t.deepEqual([offline.connect('ann').sent(), offline.outcomes], [[], ['stored', 'forbidden']]);
  t.deepEqual([...browser.items.keys()].sort(), ['halod:count']);
});

for (const other of ['bob', '']) {
  test(`messages wait for their user while the connection is that of ${other || 'no user'}`, (t) => {
    const tab = new Tab(new Browser()).connect('ann').write('in flight').lose().write('offline');
    t.deepEqual([tab.connect(other).sent(), tab.pending], [[], []]);
    t.deepEqual(tab.write('own').sent(), ['own']);
    t.deepEqual([tab.lose().connect('ann').sent(), tab.answer().sent()], [['in flight'], ['offline']]);
  });
}

test('a token names the author before the first connection, and its signature is not saved', (t) => {
  const browser = new Browser();
  new Tab(browser, { token: tokenOf('zoë') }).write('a');
  t.notRegex([...browser.items.values()].join(), /secret/);
  t.deepEqual([new Tab(browser).connect('bob').sent(), new Tab(browser).connect('zoë').sent()], [[], ['a']]);
});

test("a page that starts offline neither shows nor sends the previous user's messages", (t) => {
  for (const user of ['bob', '']) {
    const browser = new Browser();
    new Tab(browser, { user: 'ann' }).connect('ann').lose().write('of ann');
    const tab = new Tab(browser, { user }).write('own');
    t.deepEqual(tab.pending, ['own']);
    t.deepEqual([tab.connect(user).sent(), tab.answer().sent(), tab.unsent], [['own'], [], []]);
    t.deepEqual(new Tab(browser, { user: 'ann' }).pending, ['of ann']);
  }
});

test('a client refuses an outbox without a user', (t) => {
  for (const login of [{}, { user: undefined }, { user: null as never }, { getToken: () => tokenOf('ann') }])
    t.throws(() => connect('127.0.0.1:1', { outbox: new Browser(), ...login }), {
      code: 'bad-request',
      message: /needs the option user/,
    });
});

test('a saved message without an author is removed, and no user sees its text', (t) => {
  const browser = new Browser();
  const message = { channel: 'room', data: '"private"', id: 'a' };
  browser.setItem('halod:1:a', JSON.stringify({ message, time: browser.time, previous: 'ann' }));
  const tab = new Tab(browser, { user: 'ann' });
  t.deepEqual([tab.pending, tab.connect('ann').sent(), tab.unsent, browser.length], [[], [], [], 0]);
  t.regex(String(tab.storageErrors), /no author/);
});

test('a message that was perhaps stored is sent again only while its id is surely taken', (t) => {
  for (const [awayMs, sent, unsent] of [
    [80_000, ['a'], []],
    [100_000, ['b'], ['a unknown']],
  ] as const) {
    const browser = new Browser();
    new Tab(browser).connect('ann').write('a', 'b');
    browser.time += awayMs;
    const tab = new Tab(browser).connect('ann');
    t.deepEqual([tab.sent(), tab.unsent], [sent, unsent]);
  }
});

test('a message that is written or retried before the client notices a dead network outlasts any outage', (t) => {
  for (const begin of [(tab: Tab) => tab.wait(1_000).write('a'), (tab: Tab) => tab.write('a').answer('copies')]) {
    const browser = new Browser();
    const tab = begin(new Tab(browser).connect('ann')).wait(1_000).lose();
    browser.time += 9 * HOUR_MS;
    t.deepEqual([tab.connect('ann').sent(), tab.unsent], [['a'], []]);
  }
});

test('on a silent connection, messages wait for the answer to one ping', (t) => {
  const tab = new Tab(new Browser()).connect('ann').wait(1_000).write('a').write('b');
  const { client } = tab;
  t.deepEqual([tab.sent(), client.takeSent(client.newestConnection, 'ping').length], [[], 1]);
  client.receive(client.newestConnection, { type: 'pong' });
  t.deepEqual([tab.wait(0).sent(), tab.answer().sent()], [['a'], ['b']]);
});

test('an attempt that surely stored nothing does not count', (t) => {
  const browser = new Browser();
  new Tab(browser).connect('ann').write('a').answer('too-many');
  browser.time += HOUR_MS;
  t.deepEqual(new Tab(browser).connect('ann').answer('forbidden').unsent, ['a forbidden']);
});

for (const [code, subcode] of [
  ['copies'],
  ['unavailable'],
  ['overloaded'],
  ['starting'],
  ['timeout', 'app-timeout'],
] as [ErrorCode, ErrorSubcode?][]) {
  test(`a message stays through minutes of \`${code}\`, also if the attempts of two tabs overlap, and each tab says why once`, (t) => {
    const browser = new Browser();
    const tabs = [new Tab(browser).connect('ann').write('a', 'b').idle(2_000), new Tab(browser).connect('ann')];
    for (let round = 0; round < 50; round++) for (const tab of tabs) tab.answer(code, code, subcode).idle(3_000);
    t.deepEqual(tabs[0]!.answer().answer().outcomes, ['stored', 'stored']);
    for (const tab of tabs) t.deepEqual([tab.unsent, tab.heldUp], [[], [code]]);
  });
}

test('a timeout counts as a refusal by its subcode, whatever its text', (t) => {
  const outcomesAfter = (subcode?: ErrorSubcode): string[] =>
    new Tab(new Browser()).connect('ann').write('a').answer('timeout', 'late', subcode).idle(3_000).answer('ended')
      .outcomes;
  t.deepEqual([outcomesAfter('app-timeout'), outcomesAfter()], [['ended'], ['unknown']]);
});

test('`unauthorized` ends a message only if no login would help', (t) => {
  const unsentAfter = (text: string, subcode?: ErrorSubcode): string[] =>
    new Tab(new Browser()).connect('ann').write('a').answer('unauthorized', text, subcode).unsent;
  t.deepEqual(unsentAfter('only for apps', 'needs-api-key'), ['a unauthorized']);
  t.deepEqual(unsentAfter('refused by the application; if an API key was sent, it is wrong'), []);
});

test('refusals do not make up for an attempt that may have stored the message', (t) => {
  const tab = new Tab(new Browser()).connect('ann').write('a').answer('timeout');
  for (let round = 0; round < 31; round++) tab.idle(3_000).answer('copies');
  t.deepEqual(tab.outcomes, ['unknown']);
});

test("another tab's late write neither brings back a refused attempt nor hides an open one", (t) => {
  const browser = new Browser();
  const tab = new Tab(browser).connect('ann').write('a');
  const whileOpen = browser.lateWrite();
  tab.answer('copies');
  const whileRefused = browser.lateWrite();
  whileOpen();
  browser.time += HOUR_MS;
  t.deepEqual(tab.idle(1_000).sent(), ['a']);
  whileRefused();
  tab.idle(1_000);
  browser.time += HOUR_MS;
  t.deepEqual(new Tab(browser).connect('ann').unsent, ['a unknown']);
});

test("another tab's late write of the counter does not reorder messages", (t) => {
  const browser = new Browser();
  const tab = new Tab(browser, { user: 'ann' }).write('z');
  const setBack = browser.lateWrite();
  tab.write('y', 'x');
  setBack();
  t.deepEqual(tab.write('w').pending, ['z', 'y', 'x', 'w']);
});

test('a tab that looks while another ends its message still gets the outcome', (t) => {
  const browser = new Browser();
  const author = new Tab(browser, { user: 'ann' }).write('a');
  const sender = new Tab(browser).connect('ann');
  browser.afterRemoval = () => author.outcomes.length === 0 && author.wait(1_000);
  sender.answer();
  t.deepEqual(author.wait(1_000).outcomes, ['stored']);
});

test('a tab waits for the lock of a message, but not for a tab that is halted', (t) => {
  const browser = new Browser();
  const requests = new Set<() => void>();
  browser.lock = (_name, grant) => {
    requests.add(grant);
    return () => requests.delete(grant);
  };
  const tab = new Tab(browser).connect('ann').write('a', 'b');
  t.deepEqual(tab.sent(), []);
  for (const grant of requests) grant();
  t.deepEqual([tab.wait(0).sent(), tab.answer().idle(2_000).sent(), tab.idle(1_000).sent()], [['a'], [], ['b']]);
  tab.answer();
  t.is(requests.size, 0);
});

test('what 1.0.0-rc.3 has saved goes first, even from a full storage, and its attempts count', (t) => {
  const browser = new Browser();
  const time = browser.time - HOUR_MS;
  const saved = (id: string, more = {}): string =>
    JSON.stringify({ user: 'ann', message: { channel: 'room', data: `"${id}"`, id }, time, previous: 'ann', ...more });
  browser.setItem('halod:9:a', saved('a') + ' '.repeat(40));
  browser.setItem('halod:10:b', saved('b', { attempts: 1, since: time }));
  browser.setItem('halod:count', '10');
  browser.setItem('halod:user', 'ann');
  const tab = new Tab(browser, { user: 'ann' }).write('c');
  browser.charsMax = browser.chars;
  t.deepEqual([tab.connect('ann').sent(), tab.answer().sent(), tab.unsent], [['a'], ['c'], ['b unknown']]);
});

test('a refusal after an attempt without an answer is `unknown`', (t) => {
  const tab = new Tab(new Browser()).connect('ann').write('a').lose().connect('ann').answer('forbidden');
  t.deepEqual(tab.outcomes, ['unknown']);
});

test('a full storage is still emptied, and a failing one is reported once', (t) => {
  const browser = new Browser();
  const tab = new Tab(browser).connect('ann').lose().write('a', 'b');
  browser.charsMax = browser.chars;
  t.deepEqual(tab.connect('ann').answer().sent(), ['b']);
  browser.charsMax = 0;
  t.is(tab.answer('copies').idle(1_000).idle(1_000).storageErrors.length, 1);
  browser.charsMax = Number.POSITIVE_INFINITY;
  t.deepEqual(tab.idle(1_000).sent(), ['b']);
});

test('a damaged entry is reported and removed, and the keys of the app stay', (t) => {
  const browser = new Browser();
  browser.setItem('halod:1:x', '{"message":');
  browser.setItem('theme', 'dark');
  t.is(new Tab(browser).storageErrors.length, 1);
  t.deepEqual([...browser.items.keys()], ['theme']);
});

test('a storage whose length is a method is reported, because its saved messages would never be sent', (t) => {
  const browser = Object.defineProperty(new Browser(), 'length', { value: () => 0 });
  t.regex(String(new Tab(browser).storageErrors), /like localStorage/);
});
