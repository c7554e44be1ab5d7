/** Describes each change of the cluster in a sentence, and measures how long the users of a killed node were disconnected. */
import { EVENTS_KEPT, type PulseEvent, type PulseNode } from './page/pulse.js';

interface Outage {
  readonly node: PulseNode;
  readonly killedAt: number;
  /** Names of the users who are not connected again yet. */
  readonly waiting: Set<string>;
  /** How many users the node served. */
  readonly users: number;
}

export class Incidents {
  readonly #events: PulseEvent[] = [];
  readonly #outages = new Set<Outage>();
  /** Nodes killed through the page, whose end is not reported as trouble. */
  readonly #killedOnPurpose = new Set<number>();
  /** By node: how many users it served when it began to drain. */
  readonly #usersBeforeDrain = new Map<number, number>();

  latest(): readonly PulseEvent[] {
    return this.#events;
  }

  /** The load needs a different number of nodes. */
  onScaling(from: number, to: number, why: string): void {
    this.#add('scale', 0, `${from} → ${to} ${to === 1 ? 'node' : 'nodes'}: ${why}`);
  }

  /** A node that serves these users is about to be killed. */
  onKill(node: PulseNode, users: readonly string[]): void {
    this.#killedOnPurpose.add(node.number);
    if (users.length > 0)
      this.#outages.add({ node, killedAt: performance.now(), waiting: new Set(users), users: users.length });
    this.#add('kill', node.number, `node ${node.name} killed with kill −9; it served ${count(users.length)}`);
  }

  /** `exit`: exit code or signal, if the node has ended. `users`: those that the node still serves. */
  onNodeChange(node: PulseNode, exit: number | NodeJS.Signals | undefined, users: readonly string[]): void {
    const { number, name, status } = node;
    switch (status) {
      case 'serving':
        return this.#add('start', number, `node ${name} serves`);
      case 'draining':
        this.#usersBeforeDrain.set(number, users.length);
        return this.#add('drain', number, `node ${name} hands over its slots and moves its ${count(users.length)}`);
      case 'left': {
        const served = this.#usersBeforeDrain.get(number);
        // the node was drained from outside the demo, for example with `halod drain`
        if (served === undefined) return this.#add('left', number, `node ${name} has left`);
        const except = users.length === 0 ? '' : `, except ${users.length}`;
        return this.#add('left', number, `node ${name} has left; its ${count(served)} had already moved${except}`);
      }
      case 'killed':
        if (!this.#killedOnPurpose.has(number)) this.#add('trouble', number, `node ${name} ended with ${exit}`);
    }
  }

  /** An operator has kicked or disconnected the user, for example in the console. */
  onUserRemoved(name: string, room: string): void {
    this.#add('removed', 0, `an operator removed user ${name} from #${room}`);
  }

  /** `node`: 0 if the user has left the demo, and so is no longer waited for. */
  onUserConnected(name: string, node: number): void {
    for (const outage of this.#outages) {
      if (outage.node.number === node || !outage.waiting.delete(name) || outage.waiting.size > 0) continue;
      this.#outages.delete(outage);
      const seconds = ((performance.now() - outage.killedAt) / 1_000).toFixed(2);
      this.#add(
        'recovered',
        0,
        `${count(outage.users)} of node ${outage.node.name} connected elsewhere after ${seconds} s`,
      );
    }
  }

  #add(kind: PulseEvent['kind'], node: number, text: string): void {
    this.#events.push({ time: Date.now(), kind, node, text });
    if (this.#events.length > EVENTS_KEPT) this.#events.shift();
  }
}

function count(users: number): string {
  return users === 1 ? '1 user' : `${users} users`;
}
