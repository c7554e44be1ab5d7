/** Reading many channels at once, by a pattern or as a group of workers. docs/design/patterns.md has the design. */
import type { NodeId } from '../../../wire/ids.js';
import type { PatternMessage } from '../../../wire/peer/patterns.js';
import { GroupCalls } from '../groups/calls.js';
import type { GroupParts } from '../groups/group.js';
import { Groups } from '../groups/groups.js';
import { type NoteParts, PatternNotes } from './notes.js';
import { PatternQuestions, type QuestionParts } from './questions.js';
import { PatternReads, type ReadParts } from './reads.js';
import { PatternRequests } from './requests.js';
import { PatternScans, type ScanParts } from './scans.js';

export class Patterns {
  /** This node as the owner of channels. */
  readonly scans: PatternScans;
  /** This node as that of readers and workers. */
  readonly reads: PatternReads;
  readonly questions: PatternQuestions;
  readonly groupCalls: GroupCalls;
  readonly #groups: Groups;
  readonly #notes: PatternNotes;
  readonly #requests: PatternRequests;

  constructor(parts: NoteParts & ScanParts & ReadParts & QuestionParts & GroupParts) {
    const requests = new PatternRequests(parts, (message) => this.onMessage(parts.self, message));
    this.#requests = requests;
    this.#notes = new PatternNotes(parts, requests);
    this.scans = new PatternScans(parts, requests, this.#notes);
    this.reads = new PatternReads(parts, requests, this.scans);
    this.questions = new PatternQuestions(parts, requests);
    this.#groups = new Groups(parts, requests, this.reads);
    this.groupCalls = new GroupCalls(parts, requests, this.reads, this.questions);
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
        return this.#groups.onRequest(from, m);
      case 'pattern-refusal':
      case 'pattern-page':
      case 'pattern-number':
      case 'pattern-names':
      case 'group-answer':
        return this.#requests.onAnswer(from, m);
      default:
        m satisfies never;
    }
  }

  onTable(): void {
    this.#notes.sendAgain();
    this.scans.endStreams();
    this.reads.closeStreams();
    this.#groups.dropOutdated();
  }

  /** Frames to and from the peer may be lost, or it has failed. */
  onPeerReset(peer: NodeId): void {
    this.#notes.sendAgain();
    this.scans.endStreams(peer);
    this.#groups.onPeerReset(peer);
    this.#requests.onPeerReset(peer);
    if (this.#requests.owners().includes(peer)) this.reads.closeStreams();
  }

  tick(now: number): void {
    this.#requests.tick(now);
    this.scans.tick(now);
    this.reads.tick(now);
    this.#groups.tick(now);
  }

  nextWakeAt(): number {
    return Math.min(this.#requests.nextWakeAt(), this.reads.nextWakeAt(), this.#groups.nextWakeAt());
  }

  /** Answers all calls that wait, because this node has stopped. */
  stop(): void {
    this.reads.failAll();
    this.#requests.tick(Number.POSITIVE_INFINITY);
  }
}
