/**
 * Asks all live nodes about their clients and channels, or to do something with the clients of one user. Unlike a revocation, a survey
 * is not stored. A question is sent once: after an error the caller asks again.
 */

import { plainError } from '../../base/error-meanings.js';
import { HalodError } from '../../base/errors.js';
import { TIMEOUTS } from '../../base/timeouts.js';
import type { NodeId } from '../../wire/ids.js';
import {
  encodeSurvey,
  type Question,
  type ReadChannel,
  SURVEY_CHANNELS_MAX,
  type SurveyMessage,
} from '../../wire/peer/surveys.js';
import { ALL_GRANTS, maySubscribe } from '../delivery/grants.js';
import type { DeliveryParts } from '../delivery/parts.js';
import { findSilent, type PeerRequest } from '../runtime/peer-requests.js';
import { failure, type ResultCallback } from '../runtime/result.js';
import { COST, type Work } from '../runtime/slices.js';
import type { Sessions } from './session/sessions.js';

/** By channel, the subscriptions on all nodes. Empty unless the question was `list-channels`. */
export type SurveyResult = ReadonlyMap<string, number>;

export interface SurveyParts extends DeliveryParts {
  readonly sessions: Sessions;
  readonly lifecycle: { readonly hasJoined: boolean };
}

export interface SurveyReports {
  readonly reports: readonly string[];
  readonly missing: ReadonlyMap<NodeId, 'silent' | 'not-upgraded'>;
}

/** An operator would rather have most of an answer than wait for a node that hangs. */
const INSPECTION_MS = 2_000;
/** The report of a node that does not know the question. */
const NO_REPORT = '';
const TOO_MANY_CHANNELS = new HalodError(
  'too-large',
  `more than ${SURVEY_CHANNELS_MAX} channels match; use a narrower pattern`,
);

type SurveyAnswer = Extract<SurveyMessage, { type: 'survey-answer' }>;
type Report = Extract<SurveyMessage, { type: 'report' }>;
type Reply = SurveyAnswer | Report;

export class Surveys {
  readonly #parts: SurveyParts;

  constructor(parts: SurveyParts) {
    this.#parts = parts;
  }

  /** A survey only succeeds if each node has answered, failed or left. */
  ask(question: Question, answer: ResultCallback<SurveyResult>): void {
    const { self, directory, network, requests } = this.#parts;
    const peers = directory.livePeers();
    const refusal = this.#refusal(peers);
    if (refusal !== null) return answer(failure(refusal));
    const request: PeerRequest<SurveyAnswer> = {
      send: (to, req) => this.#send(to, { ...question, req }),
      answerTypes: ['survey-answer'],
      timeoutMs: TIMEOUTS.readMs,
      // If a link is replaced, the answer was lost with the old link, so stop waiting. This does not apply if a peer
      // has no link yet, because the new link will then carry the question.
      endsOn: peers.every((peer) => network.linked.has(peer)) ? ['link-up'] : [],
    };
    requests.askAll([...peers, self], request, (answers, missing) =>
      this.#parts.slices.start(addUp(answers.values(), findSilent(missing), answer)),
    );
  }

  /** Collects what the port `inspect` of each node answers, except at the `skipped` nodes, and names those that do not answer. */
  inspect(question: string, skipped: readonly NodeId[], answer: ResultCallback<SurveyReports>): void {
    const { self, lifecycle, directory, network, requests } = this.#parts;
    if (!lifecycle.hasJoined) return answer(failure(plainError('starting')));
    const reports: string[] = [];
    const missing = new Map<NodeId, 'silent' | 'not-upgraded'>();
    const peers = directory.livePeers().filter((peer) => !skipped.includes(peer));
    for (const peer of peers) if (!network.hasHadLink(peer)) missing.set(peer, 'silent');
    const asked = peers.filter((peer) => !missing.has(peer));
    const request: PeerRequest<Report> = {
      send: (to, req) => this.#send(to, { type: 'inspect', req, question }),
      answerTypes: ['report'],
      timeoutMs: INSPECTION_MS,
    };
    requests.askAll([...asked, self], request, (answers, silent) => {
      for (const node of silent.keys()) missing.set(node, 'silent');
      for (const [node, { report }] of answers) {
        if (report === NO_REPORT) missing.set(node, 'not-upgraded');
        else reports.push(report);
      }
      answer({ ok: true, value: { reports, missing } });
    });
  }

  onMessage(from: NodeId, m: SurveyMessage): void {
    const { self, requests, slices, answerQueues } = this.#parts;
    if (m.type === 'survey-answer' || m.type === 'report') return requests.onAnswer(from, m);
    const mayBeLarge = from !== self && (m.type === 'inspect' || m.type === 'list-channels');
    const queue = mayBeLarge ? answerQueues.to(from, 'surveys') : undefined;
    const send = (answer: Reply): void => (queue ? queue.send(encodeSurvey(answer)) : this.#send(from, answer));
    const work = this.#answer(m, requests.replyTo(from, send));
    if (queue) queue.start(m.req, work);
    else slices.start(work);
  }

  #send(to: NodeId, message: SurveyMessage): void {
    if (to === this.#parts.self) this.onMessage(to, message);
    else this.#parts.network.send(to, encodeSurvey(message));
  }

  #refusal(peers: readonly NodeId[]): HalodError | null {
    if (!this.#parts.lifecycle.hasJoined) return plainError('starting');
    const unlinked = peers.find((peer) => !this.#parts.network.hasHadLink(peer));
    return unlinked === undefined ? null : silenceOf(unlinked);
  }

  *#answer(question: Exclude<SurveyMessage, Reply>, reply: (reply: Reply) => void): Work {
    const { req } = question;
    if (question.type === 'inspect') {
      const { inspect } = this.#parts.ports;
      const report = inspect === undefined ? NO_REPORT : yield* inspect(question.question);
      return reply({ type: 'report', req, report });
    }
    if (question.type === 'list-channels')
      return reply({ type: 'survey-answer', req, channels: yield* this.#countReaders(question.match) });
    for (const session of this.#parts.sessions.ofUser(question.user)) {
      if (question.type === 'unsubscribe-user') session.unsubscribeByApp(question.channel);
      else if (session.state !== 'closed') session.sink.onAppRequest?.(question.notice);
      yield COST.send;
    }
    reply({ type: 'survey-answer', req, channels: [] });
  }

  *#countReaders(match: string): Generator<number, ReadChannel[]> {
    const { feeds } = this.#parts;
    // the pattern matches as in the token of an anonymous client, so `*` leaves out private channels
    const grants = { ...ALL_GRANTS, subscribe: [match] };
    const found = new Map<string, number>();
    for (const channel of feeds.channels()) {
      const readers = maySubscribe(grants, '', channel) ? feeds.readersOf(channel) : [];
      const clients = readers.filter((reader) => reader.isClient);
      if (clients.length > 0) found.set(channel, clients.length);
      if (found.size > SURVEY_CHANNELS_MAX) break;
      yield COST.check + readers.length * COST.glance;
    }
    return [...found];
  }
}

function* addUp(
  answers: Iterable<SurveyAnswer>,
  silent: NodeId | undefined,
  answer: ResultCallback<SurveyResult>,
): Work {
  const total = new Map<string, number>();
  for (const { channels } of answers) {
    for (const [channel, readers] of channels) total.set(channel, readers + (total.get(channel) ?? 0));
    if (total.size > SURVEY_CHANNELS_MAX) return answer(failure(TOO_MANY_CHANNELS));
    yield channels.length * COST.check;
  }
  answer(silent === undefined ? { ok: true, value: total } : failure(silenceOf(silent)));
}

function silenceOf(peer: NodeId): HalodError {
  return new HalodError('unavailable', `node ${peer} has not answered; try again`);
}
