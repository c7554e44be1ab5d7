/**
 * Sends events about users and channels to apps in other languages: as JSON to one URL, signed as described at
 * https://www.standardwebhooks.com. At most two requests are in flight: one with presence events or snapshots, and one with
 * messages that reached none of their user's connections (unreached.ts). The core decides which events are sent or resent.
 */

import { createHmac, randomBytes } from 'node:crypto';
import type { EventEmitter } from 'node:events';
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import { ceilingMs } from '../../base/retry.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { NodeOptions } from '../../config/options.js';
import type { Core } from '../../core/core.js';
import type { EventQueue } from '../../core/features/presence/event-queue.js';
import type { BatchOutcome, EventBatch } from '../../core/features/presence/types.js';
import { FairShares } from '../../core/runtime/memory/fair-shares.js';
import type { CoreAccess } from '../process/core-queries.js';
import type { NodeEvents } from '../process/events.js';
import type { Stats } from '../process/stats.js';

/** A request costs far more than an event in it, so after each one events collect for this long, unless a batch is ready. */
const COLLECT_MS = 20;
const FIRST_RETRY_DELAY_MS = 500;
const RETRY_DELAY_MAX_MS = 5_000;
/** These statuses object to the content of a request, so the same request would get them again. */
const REFUSALS: ReadonlySet<number> = new Set([400, 413, 422]);
const SECRET_PREFIX = 'whsec_';
const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/;

/**
 * Limits on the JSON of unreached messages: in one request, and in the whole queue. A single larger message is sent
 * alone. Express accepts bodies of 100 kB by default.
 */
const UNREACHED_CHARS_MAX = { request: 30_000, waiting: 32 * 1024 * 1024 } as const;

interface WebhookContext extends CoreAccess {
  readonly options: NodeOptions;
  readonly stats: Stats;
}

interface Request {
  readonly id: string;
  readonly body: string;
}

export class Webhooks {
  readonly #node: EventEmitter<NodeEvents>;
  readonly #context: () => WebhookContext;
  readonly #url: string;
  /** One or two lists of signing keys (see `keyListsOf`). The second list is tried if the app refuses the first. */
  #keyLists: readonly (readonly Buffer[])[] = [];
  /** The secrets from which the keys were made. A reload replaces those in the options. */
  #secrets: readonly string[] = [];
  #feed: { readonly core: Core; readonly queue: EventQueue } | null = null;
  /** For each kind of request, whether the last one failed. Only the first failure in a row causes a warning. */
  readonly #isFailing = { events: false, snapshots: false, unreached: false };
  /** The oldest first. */
  readonly #unreached: { readonly json: string; readonly sender: string }[] = [];
  readonly #unreachedChars = new FairShares(UNREACHED_CHARS_MAX.waiting);
  #isSendingEvents = false;
  #lastProgressAt = 0;
  #isClosed = false;

  constructor(node: EventEmitter<NodeEvents>, { eventsUrl }: NodeOptions, context: () => WebhookContext) {
    this.#node = node;
    this.#context = context;
    this.#url = eventsUrl;
    node.on('state', () => this.#openEventFeed());
    node.once('closed', () => {
      this.#isClosed = true;
    });
  }

  /** Resolves when all is sent, when the app has accepted nothing for too long, or at `deadline`. Times are `performance.now()`. */
  async finish(deadline: number): Promise<void> {
    this.#lastProgressAt = performance.now();
    while (this.#isSendingEvents || this.#unreached.length > 0) {
      if (performance.now() > Math.min(deadline, this.#lastProgressAt + TIMEOUTS.appAnswerMs)) {
        const lost = `${this.#unreached.length} unreached messages${this.#isSendingEvents ? ', and presence events,' : ''}`;
        this.#node.emit('warning', `this node stops with ${lost} not sent to ${this.#url}`, false);
        return;
      }
      await pause(COLLECT_MS);
    }
  }

  #openEventFeed(): void {
    const { core, now } = this.#context();
    // a node that had to start again has a new core
    if (core === this.#feed?.core) return;
    const queue = core.openEventFeed(() => {
      if (!this.#isSendingEvents) void this.#sendAllEvents();
    }, now());
    this.#feed = { core, queue };
  }

  async #sendAllEvents(): Promise<void> {
    this.#isSendingEvents = true;
    // the core must return first, and events that happen together are sent together
    await nextTurn();
    let request: (Request & { readonly batch: EventBatch }) | undefined;
    for (let failures = 0; ;) {
      const { core, queue } = this.#feed!;
      const batch = queue.next();
      if (batch === null) break;
      // a retry of the same batch keeps the request's id
      if (request?.batch !== batch) request = { batch, ...requestOf(bodyOf(batch)) };
      const outcome = await this.#deliver(request, batch.events.length > 0 ? 'events' : 'snapshots');
      core.settleEvents(queue, outcome, this.#context().now());
      if (outcome !== 'accepted' && this.#isClosed) break;
      // the queue offers failed events again at once, whereas it delays snapshots itself
      if (outcome === 'failed' && batch.events.length > 0) {
        const waitMs = ceilingMs(FIRST_RETRY_DELAY_MS, RETRY_DELAY_MAX_MS, failures);
        await pause(waitMs * (0.5 + Math.random() / 2), undefined, { ref: false });
        failures++;
      } else {
        failures = 0;
        if (batch.events.length > 0 && !queue.hasCompleteBatch && !this.#isClosed) await pause(COLLECT_MS);
      }
    }
    this.#isSendingEvents = false;
  }

  /** The message is dropped if the queue has no room for its `sender`. */
  sendUnreached(user: string, messageJson: string, sender: string): void {
    const json = `{"user":${JSON.stringify(user)},"messages":[${messageJson}]}`;
    if (!this.#unreachedChars.admits(sender, json.length)) return;
    this.#unreachedChars.add(sender, json.length);
    this.#unreached.push({ json, sender });
    if (this.#unreached.length === 1) void this.#sendAllUnreached();
  }

  async #sendAllUnreached(): Promise<void> {
    await nextTurn();
    while (this.#unreached.length > 0) {
      let count = 0;
      let chars = 0;
      for (const { json } of this.#unreached) {
        chars += json.length;
        if (count > 0 && chars > UNREACHED_CHARS_MAX.request) break;
        count++;
      }
      const messages = this.#unreached.slice(0, count).map(({ json }) => json);
      const request = requestOf(`{"events":[],"unreached":[${messages.join()}]}`);
      while ((await this.#deliver(request, 'unreached')) === 'failed') {
        if (this.#isClosed) return;
        await pause(RETRY_DELAY_MAX_MS * Math.random(), undefined, { ref: false });
      }
      for (const { json, sender } of this.#unreached.splice(0, count)) this.#unreachedChars.add(sender, -json.length);
    }
  }

  async #deliver(request: Request, kind: 'events' | 'snapshots' | 'unreached'): Promise<BatchOutcome> {
    // an HTTP status, or the reason why there was no answer
    const status = await this.#postSigned(request).catch(({ message, cause }: Error) => {
      return cause instanceof Error ? cause.message : message;
    });
    const wasFailing = this.#isFailing[kind];
    this.#isFailing[kind] = typeof status === 'string' || !isOk(status);
    if (!this.#isFailing[kind]) {
      this.#lastProgressAt = performance.now();
      return 'accepted';
    }
    this.#context().stats.webhookFailures++;
    const why = typeof status === 'string' ? status : `the answer was ${status}${status < 500 ? this.#secretHint : ''}`;
    const isRefused = typeof status === 'number' && REFUSALS.has(status);
    const next = isRefused && kind === 'unreached' ? 'and dropped them' : 'will retry';
    if (!wasFailing) this.#node.emit('warning', `could not send ${kind} to ${this.#url}, ${next}: ${why}`, false);
    return isRefused ? 'refused' : 'failed';
  }

  /** Added to warnings, if the secret may be why the app does not accept a request. */
  get #secretHint(): string {
    if (this.#secrets.some((secret) => BASE64.test(withoutPrefix(secret)))) return '';
    return '; libraries for Standard Webhooks need an --events-secret such as whsec_$(openssl rand -base64 32)';
  }

  /** Resolves with the status of the answer. */
  async #postSigned(request: Request): Promise<number> {
    const { eventsSecret } = this.#context().options;
    if (eventsSecret !== this.#secrets) [this.#secrets, this.#keyLists] = [eventsSecret, keyListsOf(eventsSecret)];
    const [keys, otherKeys] = this.#keyLists as [readonly Buffer[], (readonly Buffer[])?];
    const status = await this.#post(request, keys);
    // the secrets may be reloaded during a request, and then its answer says nothing about the new keys
    if (otherKeys === undefined || eventsSecret !== this.#secrets) return status;
    // an app that accepts the longer list of signatures never needs the shorter one
    if (isOk(status) && keys.length > otherKeys.length) this.#keyLists = [keys];
    if (status < 400 || status >= 500) return status;
    const otherStatus = await this.#post(request, otherKeys);
    if (!isOk(otherStatus)) return status;
    if (eventsSecret === this.#secrets) this.#keyLists = [otherKeys, keys];
    return 200;
  }

  async #post({ id, body }: Request, keys: readonly Buffer[]): Promise<number> {
    const timestamp = String(Math.floor(Date.now() / 1_000));
    const signed = `${id}.${timestamp}.${body}`;
    const signatures = keys.map((key) => `v1,${createHmac('sha256', key).update(signed).digest('base64')}`);
    const headers = {
      'content-type': 'application/json',
      'webhook-id': id,
      'webhook-timestamp': timestamp,
      'webhook-signature': signatures.join(' '),
    };
    const signal = AbortSignal.timeout(TIMEOUTS.appAnswerMs);
    const response = await fetch(this.#url, { method: 'POST', headers, body, redirect: 'error', signal });
    await response.body?.cancel();
    return response.status;
  }
}

function isOk(status: number): boolean {
  return status >= 200 && status < 300;
}

/** Snapshots are not among `events`, so that an app which does not know them finds nothing to do. */
function bodyOf(batch: EventBatch): string {
  const events = batch.events.map(({ event, slot, time }) => ({ ...event, time, slot }));
  return JSON.stringify(events.length > 0 ? { events } : { events, snapshots: batch.snapshots });
}

function requestOf(body: string): Request {
  return { id: `msg_${randomBytes(12).toString('base64url')}`, body };
}

function withoutPrefix(secret: string): string {
  return secret.startsWith(SECRET_PREFIX) ? secret.slice(SECRET_PREFIX.length) : secret;
}

/**
 * A secret that begins with `whsec_` is base64, and any other secret is the key itself. But webhook libraries decode
 * every secret as base64, so an unprefixed secret that is valid base64, as hex often is, gets a second signature with
 * the decoded key. An app that compares the whole header would refuse the extra signatures, so the second list has
 * none.
 */
function keyListsOf(secrets: readonly string[]): Buffer[][] {
  const decode = (secret: string): Buffer => Buffer.from(withoutPrefix(secret), 'base64');
  const keys = secrets.map((secret) => (secret.startsWith(SECRET_PREFIX) ? decode(secret) : Buffer.from(secret)));
  const decoded = secrets.filter((secret) => BASE64.test(secret)).map(decode);
  return decoded.length === 0 ? [keys] : [[...keys, ...decoded], keys];
}
