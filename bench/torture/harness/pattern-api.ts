/** The calls of the model's pattern readers and workers (test/sim/model/http-app.ts) to a real node, with plain HTTP. */
import type { ErrorBody } from '../../../lib/base/errors.js';
import type { GroupBatch } from '../../../lib/wire/client/groups.js';
import { itemsOf, type PageAnswer } from '../../../lib/wire/client/pattern-pages.js';
import {
  type Answered,
  type GroupPlan,
  type PatternApi,
  type RenewalTerms,
  type SeenBatch,
  type SeenPage,
  WAIT_MS,
} from '../../../test/sim/model/http-app.js';
import { eventsOf, gapOf, type SeenItem } from '../../../test/sim/model/seen-items.js';

const WAIT_S = WAIT_MS / 1_000;
/** A lease also ends with its group. The worker learns of that when it asks for its next batch. */
const LEASE_ENDED = ['lease-lost', 'not-found'];

function seen(item: ReturnType<typeof itemsOf>[number]): SeenItem {
  const events = 'reason' in item ? gapOf(item.channel, item.reason) : eventsOf(item);
  return { channel: item.channel, position: item.position, events };
}

export class HttpPatternApi implements PatternApi {
  readonly #url: string;
  readonly #group: string;
  readonly #abort = new AbortController();

  constructor(url: string, group: string) {
    this.#url = url;
    this.#group = `groups/${group}`;
  }

  readPattern(match: string, after: string, done: Answered<SeenPage>): void {
    const query = new URLSearchParams({ match, after, wait: String(WAIT_S) });
    this.#call<PageAnswer>('GET', `poll?${query}`).then((page) =>
      done(page && { items: itemsOf(page).map(seen), position: page.position }),
    );
  }

  putGroup({ leaseMs, ...plan }: GroupPlan, done: Answered<true>): void {
    this.#call('PUT', this.#group, { ...plan, lease: leaseMs / 1_000 }).then((answer) => done(answer && true));
  }

  next(limit: number, terms: RenewalTerms | undefined, done: Answered<SeenBatch | 'not-found'>): void {
    const body = { limit, wait: WAIT_S, ...(terms && { id: terms.id, lease: terms.leaseMs / 1_000 }) };
    this.#call<GroupBatch>('POST', `${this.#group}/next`, body, ['not-found']).then((batch) => {
      if (batch === undefined) return done();
      if ('error' in batch) return done('not-found');
      const gaps = (batch.gaps ?? []).map(({ channel, reason }) => ({ channel: channel ?? '', reason, position: '' }));
      done({ items: [...gaps, ...batch.messages].map(seen), receipt: batch.receipt });
    });
  }

  acknowledge(receipt: string, done: Answered<true>): void {
    this.#call('POST', `${this.#group}/ack`, { receipt }, LEASE_ENDED).then((answer) => done(answer && true));
  }

  renew({ receipt }: SeenBatch, done: Answered<'renewed' | 'lost'>): void {
    this.#call('POST', `${this.#group}/renew`, { receipt }, LEASE_ENDED).then((answer) =>
      done(answer && ('error' in answer ? 'lost' : 'renewed')),
    );
  }

  hangUp(): void {
    this.#abort.abort();
  }

  /** Resolves with undefined after any failure but the `expected` errors, because the caller then asks another node. */
  #call<T extends object>(
    method: string,
    path: string,
    body?: object,
    expected: readonly string[] = [],
  ): Promise<T | undefined> {
    const content = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
    return fetch(`${this.#url}/v1/${path}`, { method, ...content, signal: this.#abort.signal })
      .then(async (response) => {
        const answer = (await response.json()) as T & { readonly error?: ErrorBody };
        return response.ok || expected.includes(answer.error?.code ?? '') ? answer : undefined;
      })
      .catch(() => undefined);
  }
}
