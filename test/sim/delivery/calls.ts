/**
 * Serves the HTTP requests of simulated clients on a node: long-polls and publishes. Each request is a `CallMessage` over the
 * link between client and node, and gets one answer. Long-polls run the product's own code, with simulated timers.
 */

import { plainError } from '../../../lib/base/error-meanings.js';
import { type ErrorBody, HalodError } from '../../../lib/base/errors.js';
import { StreamPositions } from '../../../lib/core/clients/session/stream-positions.js';
import type { Core } from '../../../lib/core/core.js';
import { ALL_GRANTS } from '../../../lib/core/delivery/grants.js';
import { LongPoll } from '../../../lib/core/long-poll.js';
import { entryFields } from '../../../lib/wire/client/codec-json.js';
import type { PublishedResult, PublishItem } from '../../../lib/wire/messages.js';

export interface HttpPollCall {
  readonly channel: string;
  /** The position from which to read; '' means `now`. */
  readonly after: string;
  readonly waitMs: number;
  /** The node must serve the poll itself instead of redirecting the client to the owner. */
  readonly relay: boolean;
}

/** A message with an `id`, with `publisher` and `seq`, or with neither. In the last case, a retry could store it twice. */
export type HttpPublishCall = Pick<PublishItem, 'channel' | 'id' | 'publisher' | 'seq'> & { readonly data: string };

export type CallAnswer =
  /** The HTTP body of the answer to a poll. */
  | { readonly polled: string }
  | { readonly published: PublishedResult }
  | { readonly redirect: string }
  | { readonly error: ErrorBody };

/** A request or its answer. `call`: the number that the client gave to the request, and that the answer repeats. */
export type CallMessage = { readonly call: number } & (
  | { readonly poll: HttpPollCall }
  | { readonly publish: HttpPublishCall }
  /** The client no longer waits for the answer. */
  | { readonly hangUp: true }
  | CallAnswer
);

export interface CallsPorts {
  readonly core: Core;
  send(to: string, message: CallMessage): void;
}

interface OpenPoll {
  readonly client: string;
  readonly poll: LongPoll<string>;
  wakeAt: number;
}

const NEVER = Number.POSITIVE_INFINITY;

export class HttpCalls {
  readonly #ports: CallsPorts;
  /** `<client>/<call>` → its poll. */
  readonly #openPolls = new Map<string, OpenPoll>();
  /** Polls to finish at the end of the turn. */
  #finishing: OpenPoll[] = [];
  /** Answers to send at the end of the turn. */
  #answers: (() => void)[] = [];
  /** The time of the newest input, for polls that ask for it. */
  #now = 0;

  constructor(ports: CallsPorts) {
    this.#ports = ports;
  }

  onCall(client: string, message: CallMessage, now: number): void {
    this.#now = now;
    const { call } = message;
    if ('poll' in message) this.#poll(client, call, message.poll);
    else if ('publish' in message) this.#publish(client, call, message.publish, now);
    else if ('hangUp' in message) this.#openPolls.get(`${client}/${call}`)?.poll.finish(null);
  }

  nextWakeAt(): number {
    let at = NEVER;
    for (const { wakeAt } of this.#openPolls.values()) at = Math.min(at, wakeAt);
    return at;
  }

  tick(now: number): void {
    this.#now = now;
    for (const open of [...this.#openPolls.values()]) {
      if (now < open.wakeAt) continue;
      open.wakeAt = NEVER;
      open.poll.onTimer();
    }
  }

  onLinkDown(client: string, now: number): void {
    this.#now = now;
    for (const open of [...this.#openPolls.values()]) if (open.client === client) open.poll.finish(null);
  }

  /** Finishes and answers polls at the end of a turn. Returns whether there were any, because then the core needs a flush. */
  endTurn(now: number): boolean {
    this.#now = now;
    if (this.#finishing.length === 0 && this.#answers.length === 0) return false;
    for (const { poll } of this.#finishing.splice(0)) poll.finish(null);
    for (const answer of this.#answers.splice(0)) answer();
    return true;
  }

  #poll(client: string, call: number, { channel, after, waitMs, relay }: HttpPollCall): void {
    const { core } = this.#ports;
    const send = (answer: CallAnswer) => this.#ports.send(client, { call, ...answer });
    if (core.state === 'starting' || core.state === 'left') return send({ error: plainError('starting').toBody() });
    const home = core.homeOf(channel);
    if (!relay && !home.self) return send({ redirect: home.url });
    const positions = new StreamPositions([channel]);
    if (after !== '') positions.resume(after);
    const key = `${client}/${call}`;
    const poll: LongPoll<string> = new LongPoll<string>(
      {
        user: '',
        grants: ALL_GRANTS,
        // only matters if access is revoked
        firstConnectedAt: 0,
        positions,
        after: after === '' ? 'now' : after,
        hasMismatchedPosition: false,
        waitMs,
      },
      {
        core,
        now: () => this.#now,
        // the fields end with the closing brace
        render: (entry) => `{${entryFields(entry)}`,
        // the core itself and `endTurn` ask for every flush that a poll needs
        setTimer: (ms) => {
          open.wakeAt = this.#now + ms;
        },
        finishSoon: () => void this.#finishing.push(open),
        onFinished: (error) => {
          this.#openPolls.delete(key);
          this.#answers.push(() => {
            poll.release(error === null);
            send(error === null ? { polled: poll.answer() } : { error });
          });
        },
      },
    );
    const open: OpenPoll = { client, poll, wakeAt: NEVER };
    this.#openPolls.set(key, open);
    poll.start();
  }

  #publish(client: string, call: number, item: HttpPublishCall, now: number): void {
    const { channel, id, publisher = '', seq = 0, data } = item;
    const { core } = this.#ports;
    core.publish(
      {
        channel,
        user: '',
        explicitId: id ?? (seq > 0 ? '' : core.newId()),
        publisher,
        seq,
        data,
        firstTriedAt: now,
        done: (result) => {
          const answer: CallAnswer = result.ok
            ? { published: { id: result.id, channel, position: result.position, copies: result.copies } }
            : { error: new HalodError(result.code, result.message).toBody() };
          this.#ports.send(client, { call, ...answer });
        },
      },
      now,
    );
  }
}
