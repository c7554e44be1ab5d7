/**
 * Asks nodes for the history of channels, as apps do over HTTP, and records the answers for the checkers: right after publishes
 * until the first fault, and at the end of the run on every node.
 */

import { LIMITS } from '../../../lib/base/limits.js';
import { historyPlace } from '../../../lib/wire/position/after.js';
import type { HistoryBody } from '../checkers/history.js';
import { LAN } from '../network-options.js';
import type { World } from '../world.js';
import type { SimProcess } from '../world-hosts.js';
import { DeliveryNodeProgram, type HistoryCallback } from './node-program.js';
import type { DeliveryScenario } from './types.js';

type Listing = Extract<HistoryBody, { kind: 'listed' }>;

/** Number of messages to read right after a publish. */
const LATEST_MESSAGES = 20;
/** A node must answer within this time if there are no faults. */
const ANSWER_TIMEOUT_MS = 100;
/** Number of messages in each page that is read backwards. */
const PAGE_MESSAGES = 50;

export class HistoryReads {
  readonly #world: World;
  readonly #scenario: DeliveryScenario;
  readonly #record: (body: HistoryBody) => void;
  readonly #firstFaultAt: number;
  #nextNode = 0;
  #unanswered = 0;

  constructor(world: World, scenario: DeliveryScenario, record: (body: HistoryBody) => void) {
    this.#world = world;
    this.#scenario = scenario;
    this.#record = record;
    const { faults, triggers, faultsEndAt } = scenario;
    this.#firstFaultAt = Math.min(
      faultsEndAt,
      ...faults.map(({ at }) => at),
      ...triggers.map(({ after }) => after ?? 0),
    );
  }

  /** Asks two nodes for the newest messages, which must include the one that was just acknowledged. */
  onAcknowledged(ch: string): void {
    const world = this.#world;
    if (world.now + ANSWER_TIMEOUT_MS > this.#firstFaultAt) return;
    // a query takes at least this long to reach a node
    world.at(world.now + LAN.delayMinMs, () => {
      // nodes take turns, so some queries reach the node that received the publish, and others do not
      const nodes = this.#nodes();
      for (let i = 0; i < Math.min(2, nodes.length); i++)
        this.#askLatest(nodes[this.#nextNode++ % nodes.length]!, ch, LATEST_MESSAGES, false);
    });
  }

  /**
   * Reads each channel in three ways: the newest messages on every node, all pages from the start on every node, and pages
   * backwards from the newest message, each on another node. Returns the number of queries without an answer.
   */
  readAllChannels(): number {
    this.#unanswered = 0;
    for (const ch of new Set(this.#scenario.clients.flatMap(({ writes }) => writes))) {
      for (const process of this.#nodes()) {
        this.#askLatest(process, ch, LIMITS.historyMessagesMax, true);
        this.#readForwards(process, ch, 'start', []);
      }
      this.#readBackwards(ch, '', []);
    }
    this.#world.run(this.#world.now + ANSWER_TIMEOUT_MS);
    return this.#unanswered;
  }

  #nodes(): SimProcess[] {
    const running = this.#world.hosts.flatMap(({ process }) => process ?? []);
    return running.filter(({ program }) => program instanceof DeliveryNodeProgram);
  }

  /** `atRest`: the run is over, so all nodes must give the same answer. */
  #askLatest(process: SimProcess, ch: string, count: number, atRest: boolean): void {
    const limit = Math.min(count, this.#scenario.channels.history.messages);
    const query = { node: `node ${process.host}`, ch, askedAt: this.#world.now, limit, atRest };
    this.#ask(process, ch, '', count, (messages) => this.#record({ kind: 'listed', ...query, messages }));
  }

  /** Reads page by page to the end. The last messages must be those that `#askLatest` gets. */
  #readForwards(process: SimProcess, ch: string, after: string, older: Listing['messages']): void {
    this.#ask(process, ch, after, LIMITS.historyMessagesMax, (page, position) => {
      const messages = [...older, ...page];
      // the next page is requested once the node has finished this turn
      if (page.length > 0)
        return this.#world.at(this.#world.now, () => this.#readForwards(process, ch, position, messages));
      const limit = Math.min(LIMITS.historyMessagesMax, this.#scenario.channels.history.messages);
      // the checkers continue this text: `… at 9000 ms lacks …`
      const query = { node: `node ${process.host}, from the start,`, ch, askedAt: this.#world.now, limit };
      this.#record({ kind: 'listed', ...query, messages: messages.slice(-limit), atRest: true });
    });
  }

  /** Reads each page on another node. */
  #readBackwards(ch: string, place: string, newer: Listing['messages']): void {
    const nodes = this.#nodes();
    const process = nodes[this.#nextNode++ % nodes.length]!;
    const limit = Math.min(LIMITS.historyMessagesMax, this.#scenario.channels.history.messages);
    this.#ask(process, ch, place, PAGE_MESSAGES, (page, _position, oldest) => {
      const messages = [...page, ...newer];
      const hasMore = oldest !== undefined && messages.length < limit;
      if (hasMore)
        return this.#world.at(this.#world.now, () =>
          this.#readBackwards(ch, historyPlace({ before: oldest }), messages),
        );
      const query = { node: `node ${process.host}, backwards,`, ch, askedAt: this.#world.now, limit };
      this.#record({ kind: 'listed', ...query, messages: messages.slice(-limit), atRest: true });
    });
  }

  /** `place`: `start`, a position to read after, `before-<position>`, or '' for the newest messages. */
  #ask(process: SimProcess, ch: string, place: string, count: number, onAnswer: HistoryCallback): void {
    const program = process.program as DeliveryNodeProgram;
    this.#unanswered++;
    this.#world.call(process, () => {
      program.history(ch, place, count, this.#world.now + process.clockOffset, (...answer) => {
        this.#unanswered--;
        onAnswer(...answer);
      });
    });
  }
}
