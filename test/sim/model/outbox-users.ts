/**
 * Two users who share a browser with an outbox. They write in two tabs, reload and close them, and take turns to log in. What
 * becomes of a message whose page is gone is read from the storage.
 */
import { OUTCOME_KEPT_MS } from '../../../lib/client/core/outbox.js';
import type { OutboxStorage } from '../../../lib/client/core/saved-message.js';
import type { SeededRandom } from '../world-random.js';
import type { WriteAnswer } from './callers.js';
import { NEVER, textOfNumber, textsIn, type UserHistory, type Write } from './history.js';
import { MemoryStorage } from './memory-storage.js';

export interface Page {
  write(write: Write, done: (answer: WriteAnswer) => void): void;
  /** Ends the page without warning. */
  close(): void;
}

export interface PageLogin {
  readonly user: string;
}

export interface BrowserPorts {
  now(): number;
  after(ms: number, run: () => void): void;
  channels(): readonly string[];
  open(tab: number, login: PageLogin, storage: OutboxStorage): Page;
}

export const TABS = 2;
const LOGINS = ['dee', 'eve'] as const;
/** No operation has such a high number. */
const NUMBERS_FROM = 8_000_000;
const PAUSES_MS = [1, 5, 50, 300, 1_000, 2_000];

export class OutboxUsers extends MemoryStorage {
  readonly #ports: BrowserPorts;
  readonly #history: UserHistory;
  readonly #random: SeededRandom;
  readonly #tabs: ({ readonly user: string; readonly page: Page } | undefined)[] = [];
  /** By their keys in the storage, in the order of writing. */
  readonly #writes = new Map<string, Write>();
  #user: string = LOGINS[0];
  #count = 0;
  #isCalm = false;

  constructor(ports: BrowserPorts, history: UserHistory, random: SeededRandom) {
    super();
    this.#ports = ports;
    this.#history = history;
    this.#random = random;
  }

  act(): void {
    if (this.#isCalm) return;
    const random = this.#random;
    const tab = random.below(TABS);
    const choice = random.next();
    if (choice < 0.05) {
      for (let each = 0; each < TABS; each++) this.#close(each);
      this.#user = random.pick(LOGINS);
    } else if (choice < 0.3) this.#close(tab);
    else {
      this.#open(tab, { user: this.#user });
      for (let left = random.pick([0, 1, 1, 3]); left > 0; left--) this.#write(tab);
    }
    this.#ports.after(random.pick(PAUSES_MS), () => this.act());
  }

  /** Each user gets a tab, so that the outbox becomes empty. The one who is logged in comes first, as with a cookie. */
  calmDown(): void {
    this.#isCalm = true;
    this.#close(1);
    this.#open(0, { user: this.#user });
    const other = LOGINS.find((user) => user !== this.#user)!;
    this.#open(1, { user: other });
  }

  end(): void {
    for (let tab = 0; tab < TABS; tab++) this.#close(tab);
  }

  override setItem(key: string, value: string): void {
    super.setItem(key, value);
    const write = this.#writes.get(key);
    const [text] = textsIn(value);
    if (write === undefined && text !== undefined)
      this.#writes.set(key, this.#history.writes.findLast((other) => other.text === text)!);
    const outcome = write && JSON.parse(value).outcome;
    if (!outcome) return;
    this.#onLeft(key);
    answer(write, outcome.error ?? outcome);
  }

  override removeItem(key: string): void {
    super.removeItem(key);
    this.#onLeft(key);
  }

  /** The next message of that user and channel counts as called now, so that the rule `in-order` demands the order of writing. */
  #onLeft(key: string): void {
    const write = this.#writes.get(key);
    if (write?.returnedAt !== NEVER) return;
    write.returnedAt = Math.max(write.calledAt, this.#ports.now());
    const own = [...this.#writes.values()].filter(
      ({ user, channel }) => user === write.user && channel === write.channel,
    );
    const next = own[own.indexOf(write) + 1];
    if (next !== undefined) next.calledAt = write.returnedAt + 0.001;
  }

  #write(tab: number): void {
    const random = this.#random;
    const { page } = this.#tabs[tab]!;
    const write: Write = {
      ...(random.chance(0.8) ? { kind: 'publish' } : { kind: 'set', key: 'key0' }),
      text: textOfNumber(NUMBERS_FROM + this.#count++),
      channel: random.pick(this.#ports.channels()),
      user: this.#user,
      bytes: 16,
      wasRepeated: true,
      calledAt: this.#ports.now(),
      returnedAt: NEVER,
      outcome: 'unknown',
    };
    this.#history.writes.push(write);
    page.write(write, (result) => {
      // the outcome that another tab has saved is gone if this one has slept for too long
      const hasOverslept = this.#ports.now() > write.returnedAt + OUTCOME_KEPT_MS;
      if (this.#tabs[tab]?.page === page && !hasOverslept) answer(write, result);
    });
  }

  #open(tab: number, login: PageLogin): void {
    if (this.#tabs[tab] !== undefined) return;
    const { user } = login;
    if (!this.#tabs.some((other) => other?.user === user)) {
      const waiting = [...this.#writes.values()].filter((write) => write.user === user && write.returnedAt === NEVER);
      for (const write of waiting) write.resumedAt = [...(write.resumedAt ?? []), this.#ports.now()];
    }
    this.#tabs[tab] = { user, page: this.#ports.open(tab, login, this) };
  }

  #close(tab: number): void {
    const page = this.#tabs[tab]?.page;
    this.#tabs[tab] = undefined;
    page?.close();
    for (const write of this.#writes.values()) if (write.returnedAt === NEVER) write.wasLeft = true;
  }
}

function answer(write: Write, result: WriteAnswer): void {
  // the writing tab reads the other tab's acknowledgement later, and a rollback may have voided it in between
  if ('id' in result && result.id === write.id) return;
  write.outcome = 'id' in result ? 'stored' : result.code;
  if ('id' in result) write.id = result.id;
}
