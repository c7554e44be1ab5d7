/**
 * Dispatches the messages with which many channels are read by a pattern (docs/design/patterns.md). Each node plays two
 * roles: as the reader's node it pulls and merges pages, and as an owner it scans its own channels for them.
 */

import type { ErrorBody } from '../../../base/errors.js';
import type { NodeId } from '../../../wire/ids.js';
import type { PatternMessage, PatternMessageOf } from '../../../wire/peer/patterns.js';
import type { Note } from '../../../wire/peer/push.js';
import type { LinkEvent } from '../../runtime/peer-requests.js';
import { type AnswerParts, answerList } from './answers.js';
import { StampCloser } from './closer.js';
import type { NoteParts } from './parts.js';
import { PatternQuestions, type QuestionParts } from './questions.js';
import { PatternReads, type ReadParts } from './reads.js';
import { type GroupRequest, type PatternReply, PatternRequests } from './requests.js';
import { PatternScans } from './scans.js';

type PatternParts = NoteParts &
  ReadParts &
  AnswerParts &
  QuestionParts & {
    /** Requests about groups belong to the same family of messages. */
    readonly groups: {
      /** The refusal for a node of 1.0.0 that wants to run a group. */
      readonly pause: ErrorBody;
      onRequest(request: GroupRequest, reply: PatternReply): void;
    };
    readonly groupCalls: { onWake(owner: NodeId, wake: PatternMessageOf<'group-wake'>): void };
  };

export class Patterns {
  /** The owner's side. */
  readonly scans: PatternScans;
  /** The reader's side. */
  readonly reads: PatternReads;
  readonly questions: PatternQuestions;
  readonly requests: PatternRequests;
  readonly #parts: PatternParts;
  readonly #closer: StampCloser;

  constructor(parts: PatternParts) {
    this.#parts = parts;
    const requests = new PatternRequests(parts, (message) => this.onMessage(parts.self, message));
    this.requests = requests;
    this.#closer = new StampCloser(parts, requests);
    this.scans = new PatternScans(parts, requests, this.#closer);
    this.reads = new PatternReads(parts, requests, this.scans, this.#closer.rollbacks.epochs);
    this.questions = new PatternQuestions(parts, requests);
  }

  /** The log's notes travel in this family of messages, and so are relayed round a broken link too. */
  sendNotes(to: NodeId, notes: Note[]): void {
    this.requests.send(to, { type: 'pattern-notes', notes, isStarting: this.#closer.rollbacks.isStarting });
  }

  onMessage(from: NodeId, m: PatternMessage): void {
    const { relay } = this.requests;
    if (m.type !== 'pattern-relay') {
      relay.onDirectMessage(from);
      return this.#dispatch(from, m);
    }
    const enclosed = relay.open(from, m);
    if (enclosed !== null && enclosed.type !== 'pattern-relay') this.#dispatch(m.from, enclosed);
  }

  #dispatch(from: NodeId, m: Exclude<PatternMessage, { type: 'pattern-relay' }>): void {
    switch (m.type) {
      case 'pattern-pull':
        if (m.opening?.choice.retryChannel === undefined) return this.scans.onPull(from, m);
        return this.requests.replyTo(from, m.req).refuse(this.#parts.groups.pause);
      case 'old-group-request':
        return this.requests.replyTo(from, m.req).refuse(this.#parts.groups.pause);
      case 'pattern-close':
        return this.scans.onClose(from, m.stream);
      case 'pattern-list': {
        const reply = this.requests.replyTo(from, m.req, 'states');
        return reply.start(answerList(this.#parts, m, reply));
      }
      case 'pattern-notes':
        this.#closer.onNotes(this.#parts.notes.merge(m.notes), m.isStarting ?? false);
        return this.#parts.repairs.checkSoon();
      case 'pattern-wake':
        return this.reads.onWake(m.stream);
      case 'group-wake':
        return this.#parts.groupCalls.onWake(from, m);
      case 'group-take': {
        const reply = this.requests.replyTo(from, m.req, 'jobs');
        const answer = (): void => this.#parts.groups.onRequest(m, reply);
        return reply.queue === null ? answer() : reply.queue.run(m.req, answer);
      }
      case 'group-hold':
      case 'group-ask':
      case 'group-settle':
      case 'group-return':
      case 'group-count':
        return this.#parts.groups.onRequest(m, this.requests.replyTo(from, m.req));
      case 'pattern-refusal':
      case 'pattern-page':
      case 'pattern-names':
      case 'group-held':
      case 'group-jobs':
      case 'group-settled':
      case 'group-counted':
        return this.#parts.requests.onAnswer(from, m);
      default:
        m satisfies never;
    }
  }

  /** Call it after the journal has been read. */
  onRestored(): void {
    this.#closer.onRestored();
  }

  onTable(): void {
    this.#closer.onTable();
    this.scans.onTable();
    this.reads.onTable();
  }

  /** Frames to and from the peer may be lost, or it has failed or left (`gone`). */
  onPeerEvent(peer: NodeId, event: LinkEvent | 'gone'): void {
    const { membership, network } = this.#parts;
    // A peer that still runs needs its scans, and would not notice that they were dropped. A node that has left serves
    // its readers until its process ends, which closes the link.
    const isRunning = event === 'link-up' || (membership.get(peer)?.state === 'left' && network.linked.has(peer));
    if (!isRunning) this.scans.onPeerReset(peer);
    if (this.requests.owners().includes(peer)) this.reads.wakeAll();
  }
}
