/**
 * Clients that ask a node who is in a channel, or begin to watch it, at any moment. The node may refuse, or take its time. But an
 * answer, and a first list, must name every user who used presence there all the while.
 */

import type { Session } from '../../../lib/core/clients/session/session.js';
import type { SessionSink } from '../../../lib/core/clients/session/types.js';
import { ALL_GRANTS } from '../../../lib/core/delivery/grants.js';
import type { ClientMessage } from '../../../lib/wire/messages.js';
import type { DeliveryNodeProgram } from '../delivery/node-program.js';
import type { World } from '../world.js';
import { callNode } from './call-node.js';

/** A list may lack users who have come less than this long ago, because changes are sent in batches. */
const LIST_LAG_MS = 1_000;

interface Reader {
  readonly host: number;
  readonly program: DeliveryNodeProgram;
  readonly session: Session;
}

export class Newcomers {
  /** How many answers and first lists were checked. */
  checked = 0;
  readonly #world: World;
  readonly #nodes: number;
  readonly #onWrong: (what: string) => void;

  constructor(world: World, nodes: number, onWrong: (what: string) => void) {
    this.#world = world;
    this.#nodes = nodes;
    this.#onWrong = onWrong;
  }

  plan(at: number, host: number, channel: string, does: 'ask' | 'watch'): void {
    const request: ClientMessage =
      does === 'ask' ? { type: 'presence', ref: 1, channel } : { type: 'subscribe', channel, presence: {} };
    let readers: Reader[] = [];
    this.#world.at(does === 'ask' ? at : at - LIST_LAG_MS, () => {
      readers = this.#readersOf(channel);
    });
    this.#world.at(at, () =>
      this.#send(host, request, (users) => {
        this.checked++;
        const stayed = readers.filter(
          (one) => one.session.state !== 'closed' && this.#programOn(one.host) === one.program,
        );
        const missing = stayed.map(({ session }) => session.user).filter((user) => !users.includes(user));
        if (missing.length > 0)
          this.#onWrong(`${(at / 1_000).toFixed(3)}s ${does} ${channel} at node ${host}: ${missing.join()} missing`);
      }),
    );
  }

  #send(host: number, request: ClientMessage, onUsers: (users: readonly string[]) => void): void {
    const program = this.#programOn(host);
    if (program === undefined) return;
    let isAnswered = false;
    const sink: SessionSink = {
      entry: () => undefined,
      close: () => undefined,
      send: (m) => {
        if (isAnswered || (m.type !== 'presence' && m.type !== 'members')) return;
        isAnswered = true;
        onUsers(m.members?.map(({ user }) => user) ?? []);
        callNode(this.#world, host, program, 0, (now) => session.onClosed(now));
      },
    };
    let session: Session;
    callNode(this.#world, host, program, 0, (now) => {
      // hidden, so that the newcomer does not change who is present
      const client = { user: '', grants: ALL_GRANTS, firstConnectedAt: 0, relay: true, movable: false, hidden: true };
      session = program.core.openSession(sink, client, now);
      session.onMessage(request, now);
    });
  }

  #programOn(host: number): DeliveryNodeProgram | undefined {
    return this.#world.hosts[host]!.process?.program as DeliveryNodeProgram | undefined;
  }

  #readersOf(channel: string): Reader[] {
    return Array.from({ length: this.#nodes }, (_, host) => {
      const program = this.#programOn(host);
      const sessions = [...(program?.core.sessions.admitted ?? [])].filter(
        (session) =>
          session.user !== '' &&
          session.readers().some((one) => one.channel === channel && one.hasStarted && one.usesPresence),
      );
      return sessions.map((session) => ({ host, program: program!, session }));
    }).flat();
  }
}
