/**
 * Asks all live nodes about their clients, or to do something with those of one user. Unlike a revocation it leaves nothing behind,
 * so it only succeeds if each node has answered, failed or left. A question is sent once: after an error the caller asks again.
 */
import { plainError } from '../wire/error-meanings.js';
import { HalodError } from '../wire/errors.js';
import type { NodeId } from '../wire/ids.js';
import {
  encodeSurvey,
  type Question,
  type ReadChannel,
  SURVEY_CHANNELS_MAX,
  type SurveyMessage,
  WIRE_WITH_SURVEYS,
} from '../wire/surveys.js';
import { TIMEOUTS } from '../wire/timeouts.js';
import type { ResultCallback } from './api.js';
import type { ClusterParts } from './cluster-parts.js';
import { ALL_GRANTS, maySubscribe } from './session/grants.js';
import { SessionReader } from './session/session.js';
import type { Sessions } from './session/sessions.js';
import { COST, type Work } from './slices.js';

/** By channel, the subscriptions on all nodes. Empty unless the question was `list-channels`. */
export type SurveyResult = ReadonlyMap<string, number>;

export interface SurveyParts extends ClusterParts {
  readonly sessions: Sessions;
  readonly lifecycle: { readonly hasJoined: boolean };
}

interface Survey {
  readonly waitingFor: Set<NodeId>;
  readonly channels: Map<string, number>;
  readonly deadlineAt: number;
  readonly answer: ResultCallback<SurveyResult>;
}

export class Surveys {
  readonly #parts: SurveyParts;
  /** By the number of their request, and so by deadline. */
  readonly #open = new Map<number, Survey>();
  #lastReq = 0;

  constructor(parts: SurveyParts) {
    this.#parts = parts;
  }

  ask(question: Question, answer: ResultCallback<SurveyResult>, now: number): void {
    const { self } = this.#parts;
    const peers = this.#parts.directory.livePeers();
    const refusal = this.#refusal(peers);
    if (refusal !== null) return answer({ ok: false, error: refusal.toBody() });
    const req = ++this.#lastReq;
    const waitingFor = new Set([self, ...peers]);
    this.#open.set(req, { waitingFor, channels: new Map(), deadlineAt: now + TIMEOUTS.readMs, answer });
    for (const peer of peers) this.#parts.network.send(peer, encodeSurvey({ ...question, req }));
    this.#parts.slices.start(this.#answer(question, (channels) => this.#onAnswer(self, req, channels)));
  }

  onMessage(from: NodeId, m: SurveyMessage): void {
    const { req } = m;
    if (m.type === 'survey-answer') return this.#onAnswer(from, req, m.channels);
    const reply = (channels: readonly ReadChannel[]) =>
      this.#parts.network.send(from, encodeSurvey({ type: 'survey-answer', req, channels }));
    this.#parts.slices.start(this.#answer(m, reply));
  }

  /** The peer has failed or left, and its clients with it. */
  onPeerGone(peer: NodeId): void {
    for (const req of [...this.#open.keys()]) this.#onAnswer(peer, req, []);
  }

  nextWakeAt(): number {
    return this.#open.values().next().value?.deadlineAt ?? Number.POSITIVE_INFINITY;
  }

  tick(now: number): void {
    for (const [req, { deadlineAt, waitingFor, answer }] of this.#open) {
      if (now < deadlineAt) return;
      this.#open.delete(req);
      answer({ ok: false, error: silenceOf([...waitingFor][0]!).toBody() });
    }
  }

  #refusal(peers: readonly NodeId[]): HalodError | null {
    if (!this.#parts.lifecycle.hasJoined) return plainError('starting');
    const { network } = this.#parts;
    // a peer of an earlier release would close its link at such a question
    const old = peers.find((peer) => (network.wireOf(peer) ?? WIRE_WITH_SURVEYS) < WIRE_WITH_SURVEYS);
    if (old !== undefined)
      return new HalodError('not-upgraded', `node ${old} runs an earlier release; upgrade it first`);
    const unmet = peers.find((peer) => network.wireOf(peer) === undefined);
    return unmet === undefined ? null : silenceOf(unmet);
  }

  #onAnswer(from: NodeId, req: number, channels: readonly ReadChannel[]): void {
    const survey = this.#open.get(req);
    if (survey === undefined || !survey.waitingFor.delete(from)) return;
    for (const [channel, readers] of channels)
      survey.channels.set(channel, readers + (survey.channels.get(channel) ?? 0));
    const isTooLarge = survey.channels.size > SURVEY_CHANNELS_MAX;
    if (survey.waitingFor.size > 0 && !isTooLarge) return;
    this.#open.delete(req);
    if (!isTooLarge) return survey.answer({ ok: true, value: survey.channels });
    const error = new HalodError(
      'too-large',
      `more than ${SURVEY_CHANNELS_MAX} channels match; use a narrower pattern`,
    );
    survey.answer({ ok: false, error: error.toBody() });
  }

  *#answer(question: Question, reply: (channels: readonly ReadChannel[]) => void): Work {
    if (question.type === 'list-channels') return reply(yield* this.#readChannels(question.match));
    for (const session of this.#parts.sessions.ofUser(question.user)) {
      if (question.type === 'unsubscribe-user') session.unsubscribeByApp(question.channel);
      else if (session.state !== 'closed') session.sink.onAppRequest?.(question.notice);
      yield COST.send;
    }
    reply([]);
  }

  *#readChannels(match: string): Generator<number, ReadChannel[]> {
    const { feeds } = this.#parts;
    const grants = { ...ALL_GRANTS, subscribe: [match] };
    const found = new Map<string, number>();
    for (const channel of feeds.channels()) {
      const readers = maySubscribe(grants, '', channel) ? feeds.readersOf(channel) : [];
      const clients = readers.filter((reader) => reader instanceof SessionReader && !reader.session.isHidden);
      if (clients.length > 0) found.set(channel, clients.length);
      if (found.size > SURVEY_CHANNELS_MAX) break;
      yield COST.check + readers.length * COST.glance;
    }
    return [...found];
  }
}

function silenceOf(peer: NodeId): HalodError {
  return new HalodError('unavailable', `node ${peer} has not answered; try again`);
}
