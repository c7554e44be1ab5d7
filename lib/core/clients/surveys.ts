/**
 * Asks all live nodes about their clients and channels, or to do something with the clients of one user. Unlike a revocation, a survey
 * leaves nothing behind. A question is sent once: after an error the caller asks again.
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
  WIRE_WITH_SURVEYS,
} from '../../wire/peer/surveys.js';
import { ALL_GRANTS, maySubscribe } from '../delivery/grants.js';
import type { DeliveryParts } from '../delivery/parts.js';
import type { ResultCallback } from '../runtime/result.js';
import { COST, type Work } from '../runtime/slices.js';
import { SessionReader } from './session/session.js';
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

type Reply = Extract<SurveyMessage, { type: 'survey-answer' | 'report' }>;

interface Survey {
  readonly waitingFor: Set<NodeId>;
  readonly deadlineAt: number;
  /** `reply` is null if the node has failed or left. Returns true to end the survey early. */
  take(from: NodeId, reply: Reply | null): boolean;
  /** `silent`: the nodes that have not answered. */
  finish(silent: readonly NodeId[]): void;
}

export class Surveys {
  readonly #parts: SurveyParts;
  /** By the number of their request. */
  readonly #open = new Map<number, Survey>();
  #lastReq = 0;

  constructor(parts: SurveyParts) {
    this.#parts = parts;
  }

  /** It only succeeds if each node has answered, failed or left. */
  ask(question: Question, answer: ResultCallback<SurveyResult>, now: number): void {
    const peers = this.#parts.directory.livePeers();
    const refusal = this.#refusal(peers);
    if (refusal !== null) return answer({ ok: false, error: refusal.toBody() });
    const channels = new Map<string, number>();
    const isTooLarge = (): boolean => channels.size > SURVEY_CHANNELS_MAX;
    this.#begin({ ...question, req: ++this.#lastReq }, peers, now + TIMEOUTS.readMs, {
      take: (_, reply) => {
        for (const [channel, readers] of reply?.type === 'survey-answer' ? reply.channels : [])
          channels.set(channel, readers + (channels.get(channel) ?? 0));
        return isTooLarge();
      },
      finish: ([silent]) => {
        if (!isTooLarge() && silent === undefined) return answer({ ok: true, value: channels });
        const tooMany = `more than ${SURVEY_CHANNELS_MAX} channels match; use a narrower pattern`;
        answer({
          ok: false,
          error: (isTooLarge() ? new HalodError('too-large', tooMany) : silenceOf(silent!)).toBody(),
        });
      },
    });
  }

  /** Collects what the port `inspect` of each node answers, except at the `skipped` nodes, and names those that do not answer. */
  inspect(question: string, skipped: readonly NodeId[], answer: ResultCallback<SurveyReports>, now: number): void {
    const { lifecycle, directory, network } = this.#parts;
    if (!lifecycle.hasJoined) return answer({ ok: false, error: plainError('starting').toBody() });
    const reports: string[] = [];
    const missing = new Map<NodeId, 'silent' | 'not-upgraded'>();
    const peers = directory.livePeers().filter((peer) => !skipped.includes(peer));
    for (const peer of peers) {
      const wire = network.wireOf(peer);
      if (wire === undefined || wire < WIRE_WITH_SURVEYS)
        missing.set(peer, wire === undefined ? 'silent' : 'not-upgraded');
    }
    const asked = peers.filter((peer) => !missing.has(peer));
    this.#begin({ type: 'inspect', req: ++this.#lastReq, question }, asked, now + INSPECTION_MS, {
      take: (from, reply) => {
        if (reply?.type !== 'report') missing.set(from, 'silent');
        else if (reply.report === '') missing.set(from, 'not-upgraded');
        else reports.push(reply.report);
        return false;
      },
      finish: (silent) => {
        for (const node of silent) missing.set(node, 'silent');
        answer({ ok: true, value: { reports, missing } });
      },
    });
  }

  onMessage(from: NodeId, m: SurveyMessage): void {
    if (m.type === 'survey-answer' || m.type === 'report') return this.#onReply(from, m.req, m);
    this.#parts.slices.start(this.#answer(m, (reply) => this.#parts.network.send(from, encodeSurvey(reply))));
  }

  /** The peer has failed or left, and its clients with it. */
  onPeerGone(peer: NodeId): void {
    for (const req of [...this.#open.keys()]) this.#onReply(peer, req, null);
  }

  nextWakeAt(): number {
    let wakeAt = Number.POSITIVE_INFINITY;
    for (const { deadlineAt } of this.#open.values()) wakeAt = Math.min(wakeAt, deadlineAt);
    return wakeAt;
  }

  tick(now: number): void {
    for (const [req, { deadlineAt, waitingFor, finish }] of this.#open) {
      if (now < deadlineAt) continue;
      this.#open.delete(req);
      finish([...waitingFor]);
    }
  }

  #begin(
    m: Exclude<SurveyMessage, Reply>,
    peers: readonly NodeId[],
    deadlineAt: number,
    handlers: Pick<Survey, 'take' | 'finish'>,
  ): void {
    const { self, network, slices } = this.#parts;
    this.#open.set(m.req, { waitingFor: new Set([self, ...peers]), deadlineAt, ...handlers });
    for (const peer of peers) network.send(peer, encodeSurvey(m));
    slices.start(this.#answer(m, (reply) => this.#onReply(self, m.req, reply)));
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

  #onReply(from: NodeId, req: number, reply: Reply | null): void {
    const survey = this.#open.get(req);
    if (survey === undefined || !survey.waitingFor.delete(from)) return;
    if (!survey.take(from, reply) && survey.waitingFor.size > 0) return;
    this.#open.delete(req);
    survey.finish([]);
  }

  *#answer(question: Exclude<SurveyMessage, Reply>, reply: (reply: Reply) => void): Work {
    const { req } = question;
    if (question.type === 'inspect') {
      const { inspect } = this.#parts.ports;
      return reply({ type: 'report', req, report: inspect === undefined ? '' : yield* inspect(question.question) });
    }
    if (question.type === 'list-channels')
      return reply({ type: 'survey-answer', req, channels: yield* this.#readChannels(question.match) });
    for (const session of this.#parts.sessions.ofUser(question.user)) {
      if (question.type === 'unsubscribe-user') session.unsubscribeByApp(question.channel);
      else if (session.state !== 'closed') session.sink.onAppRequest?.(question.notice);
      yield COST.send;
    }
    reply({ type: 'survey-answer', req, channels: [] });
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
