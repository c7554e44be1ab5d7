/** The calls of the model's pattern readers and workers (test/sim/model/many-readers.ts) to a real node, with plain HTTP. */
import type { GroupBatch } from '../../../lib/wire/client/groups.js';
import { itemsOf, type PageAnswer } from '../../../lib/wire/client/pattern-pages.js';
import { LEASE_MS, type PatternApi, WAIT_MS } from '../../../test/sim/model/many-readers.js';
import { eventsOf, gapOf, type SeenItem } from '../../../test/sim/model/seen-items.js';

const REQUEST_TIMEOUT_MS = 10_000;
const WAIT_S = WAIT_MS / 1_000;

function seen(item: ReturnType<typeof itemsOf>[number]): SeenItem {
  const events = 'reason' in item ? gapOf(item.channel, item.reason) : eventsOf(item);
  return { channel: item.channel, position: item.position, events };
}

export class HttpPatternApi implements PatternApi {
  readonly #url: string;
  readonly #group: string;

  constructor(url: string, group: string) {
    this.#url = url;
    this.#group = `groups/${group}`;
  }

  readPattern(match: string, after: string, done: Parameters<PatternApi['readPattern']>[2]): void {
    const query = new URLSearchParams({ match, after, wait: String(WAIT_S) });
    this.#call<PageAnswer>('GET', `poll?${query}`).then((page) =>
      done(page && { items: itemsOf(page).map(seen), position: page.position }),
    );
  }

  putGroup(match: string, done: (isStored?: true) => void): void {
    this.#call('PUT', this.#group, { match, lease: LEASE_MS / 1_000 }).then((answer) => done(answer && true));
  }

  next(limit: number, done: Parameters<PatternApi['next']>[1]): void {
    this.#call<GroupBatch>('POST', `${this.#group}/next`, { limit, wait: WAIT_S }).then((batch) => {
      if (batch === undefined) return done();
      const gaps = (batch.gaps ?? []).map(({ channel, reason }) => ({ channel: channel ?? '', reason, position: '' }));
      done({ items: [...gaps, ...batch.messages].map(seen), receipt: batch.receipt });
    });
  }

  acknowledge(receipt: string, done: (isStored?: true) => void): void {
    this.#call('POST', `${this.#group}/ack`, { receipt }).then((answer) => done(answer && true));
  }

  /** Resolves with undefined after any failure, because the caller then asks another node. */
  #call<T extends object>(method: string, path: string, body?: object): Promise<T | undefined> {
    const content = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
    return fetch(`${this.#url}/v1/${path}`, { method, ...content, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) })
      .then(async (response) => {
        const text = await response.text();
        return response.ok ? (JSON.parse(text) as T) : undefined;
      })
      .catch(() => undefined);
  }
}
