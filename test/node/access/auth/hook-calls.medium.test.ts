/** It runs in a worker of its own, because it replaces the timers. */
import { mock } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { TIMEOUTS } from '../../../../lib/base/timeouts.js';
import { ComeBackLater, HookCalls, WINDOW } from '../../../../lib/node/access/auth/hook-calls.js';

const STEP_MS = 10;

/** An app that works on `pool` questions at a time, each for `answerMs`, in virtual time. */
class App {
  now = 0;
  asked = 0;
  longestMs = 0;
  readonly results: { readonly at: number; readonly error?: Error }[] = [];
  readonly #calls = new HookCalls(
    () => this.now,
    () => undefined,
  );
  readonly #freeAt: number[];
  readonly #answerMs: number;

  constructor(pool: number, answerMs: number) {
    this.#freeAt = Array(pool).fill(0);
    this.#answerMs = answerMs;
  }

  connect(count: number, { isUrgent = false, isGone = (): boolean => false, hangs = false, channels = 0 } = {}): void {
    const ask = hangs ? () => new Promise<void>(() => undefined) : () => this.#answer();
    const authorizeAtOnce = () =>
      this.#calls.run(
        async () => true,
        () => ({ source: '', isUrgent: true, isGone }),
      );
    for (let i = 0; i < count; i++) {
      this.#calls
        .run(ask, () => ({ source: '', isUrgent, isGone }))
        .then(() => Promise.all(Array.from({ length: channels }, authorizeAtOnce)))
        .then(
          () => this.results.push({ at: this.now }),
          (error: Error) => this.results.push({ at: this.now, error }),
        );
    }
  }

  #answer(): Promise<void> {
    const doneAt = Math.max(this.now, this.#freeAt.shift()!) + this.#answerMs;
    this.#freeAt.push(doneAt);
    this.asked++;
    this.longestMs = Math.max(this.longestMs, doneAt - this.now);
    return new Promise((resolve) => setTimeout(resolve, doneAt - this.now));
  }

  async runUntil(results: number): Promise<void> {
    while (this.results.length < results && this.now < 60_000) {
      this.now += STEP_MS;
      mock.timers.tick(STEP_MS);
      await setImmediate();
    }
  }
}

test.beforeEach(() => mock.timers.enable({ apis: ['setTimeout'] }));
test.afterEach.always(() => mock.timers.reset());

for (const [besides, channels] of [
  ['', 0],
  [', although another hook answers at once', 5],
] as const) {
  test.serial(`a small pool is kept busy, but its queue stays short${besides}`, async (t) => {
    const app = new App(10, 50);
    app.connect(3_000, { channels });
    await app.runUntil(3_000);
    t.is(app.now, 15_000);
    t.true(app.longestMs < 1_000, `${app.longestMs} ms`);
    t.false(app.results.some(({ error }) => error));
  });

  test.serial(`an app that is slow but has room soon gets many questions at a time${besides}`, async (t) => {
    const app = new App(2_000, 800);
    app.connect(2_000, { channels });
    await app.runUntil(2_000);
    t.true(app.now <= 7 * 800, `${app.now} ms`);
  });
}

test.serial('the app is not asked about clients that have left', async (t) => {
  const app = new App(10, 50);
  app.connect(1_000, { isGone: () => true });
  await app.runUntil(1_000);
  t.is(app.asked, WINDOW.callsMin);
});

test.serial('a connected client goes before a crowd of new ones', async (t) => {
  const app = new App(10, 50);
  app.connect(WINDOW.callsMin);
  app.connect(1_000, { hangs: true });
  app.connect(1, { isUrgent: true });
  await app.runUntil(WINDOW.callsMin + 1);
  t.true(app.now <= 250, `${app.now} ms`);
});

test.serial('questions that hang hold up other clients only for a second', async (t) => {
  const app = new App(10, 50);
  app.connect(WINDOW.callsMin, { hangs: true });
  app.connect(1);
  await app.runUntil(1);
  t.deepEqual(app.results, [{ at: 1_050 }]);
});

test.serial('clients whose turn does not come in time are told to return one after another', async (t) => {
  const app = new App(10, 100);
  app.connect(4_000);
  await app.runUntil(4_000);
  const refused = app.results.filter(({ error }) => error instanceof ComeBackLater);
  t.deepEqual([...new Set(refused.map(({ at }) => at))], [TIMEOUTS.appLineMs]);
  t.is(refused.length + app.asked, 4_000);
  const neededMs = refused.length * 10;
  const lastMs = (refused.at(-1)!.error as ComeBackLater).retryAfterMs;
  t.true(lastMs > neededMs / 4 && lastMs < neededMs, `${lastMs} ms for work of ${neededMs} ms`);
});
