/**
 * Dispatches the messages with which many channels are read by a pattern (docs/design/patterns.md). Each node plays two
 * roles: as the reader's node it pulls and merges pages, and as an owner it scans its own channels for them.
 */

import type { NodeId } from '../../../wire/ids.js';
import type { PatternMessage } from '../../../wire/peer/patterns.js';
import { type NoteParts, PatternNotes } from './notes.js';
import { PatternQuestions, type QuestionParts } from './questions.js';
import { PatternReads, type ReadParts } from './reads.js';
import { type PatternReply, PatternRequests } from './requests.js';
import { PatternScans, type ScanParts } from './scans.js';

type PatternParts = NoteParts &
  ScanParts &
  ReadParts &
  QuestionParts & {
    /** Requests about groups belong to the same family of messages. */
    readonly groups: { onRequest(request: Extract<PatternMessage, { group: string }>, reply: PatternReply): void };
  };

export class Patterns {
  /** The owner's side. */
  readonly scans: PatternScans;
  /** The reader's side. */
  readonly reads: PatternReads;
  readonly questions: PatternQuestions;
  readonly requests: PatternRequests;
  readonly #parts: PatternParts;
  readonly #notes: PatternNotes;

  constructor(parts: PatternParts) {
    this.#parts = parts;
    const requests = new PatternRequests(parts, (message) => this.onMessage(parts.self, message));
    this.requests = requests;
    this.#notes = new PatternNotes(parts, requests);
    this.scans = new PatternScans(parts, requests, this.#notes);
    this.reads = new PatternReads(parts, requests, this.scans);
    this.questions = new PatternQuestions(parts, requests);
  }

  onMessage(from: NodeId, m: PatternMessage): void {
    switch (m.type) {
      case 'pattern-pull':
        return this.scans.onPull(from, m);
      case 'pattern-close':
        return this.scans.onClose(from, m.stream);
      case 'pattern-count':
      case 'pattern-list':
        return this.scans.onQuestion(from, m);
      case 'pattern-notes':
        return this.#notes.onNotes(m.notes);
      case 'pattern-wake':
        return this.reads.onWake(m.stream);
      case 'group-put':
      case 'group-delete':
      case 'group-next':
      case 'group-ack':
      case 'group-status':
        return this.#parts.groups.onRequest(m, this.requests.replyTo(from, m.req));
      case 'pattern-refusal':
      case 'pattern-page':
      case 'pattern-number':
      case 'pattern-names':
      case 'group-answer':
        return this.#parts.requests.onAnswer(from, m);
      default:
        m satisfies never;
    }
  }

  onTable(): void {
    this.#notes.sendAgain();
    this.scans.endStreams();
    this.reads.closeStreams();
  }

  /** Frames to and from the peer may be lost, or it has failed. */
  onPeerReset(peer: NodeId): void {
    this.#notes.sendAgain();
    this.scans.endStreams(peer);
    if (this.requests.owners().includes(peer)) this.reads.closeStreams();
  }
}
