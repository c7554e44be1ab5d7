/** A page with the real client core and the real outbox. It only writes. */
import { ClientCore } from '../../../lib/client/core/core.js';
import { Outbox } from '../../../lib/client/core/outbox.js';
import type { ClientCoreOptions } from '../../../lib/client/core/ports.js';
import { type OutboxOptions, saveMessage } from '../../../lib/client/core/saved-message.js';
import { ConnectedProgram } from '../delivery/client-connections.js';
import { itemOf, type WriteAnswer } from '../model/callers.js';
import type { Write } from '../model/history.js';
import type { Page } from '../model/outbox-users.js';
import type { World } from '../world.js';
import type { ProcessPorts, Program } from '../world-hosts.js';

const ignore = (): void => undefined;

export class PageProgram extends ConnectedProgram implements Program, Page {
  protected readonly core: ClientCore;
  readonly #world: World;
  readonly #options: OutboxOptions;
  readonly #outbox: Outbox;

  constructor(connection: ClientCoreOptions, options: OutboxOptions, world: World, ports: ProcessPorts) {
    // each page numbers its connections from the start, so it needs its own id, or it could get the answers of its predecessor
    super(ports, `client-${ports.host}-${world.hosts[ports.host]!.starts}`);
    this.#world = world;
    this.#options = options;
    this.core = new ClientCore(connection, {
      ...this.connectionPorts(),
      onMessage: ignore,
      onGap: ignore,
      onSubscribed: ignore,
      onSubscriptionEnd: ignore,
      onState: ignore,
      onMembers: ignore,
      onProblem: ignore,
    });
    this.#outbox = new Outbox(this.core, options, {
      time: () => this.#time,
      random: () => ports.random.next(),
      onPending: ignore,
      onUnsent: ignore,
      onStorageError: (error) => {
        throw error;
      },
    });
    this.core.onHeard = (message, now) => this.#outbox.onMessage(message, now);
  }

  start(now: number): void {
    this.core.start(now);
    this.endTurn(now);
  }

  tick(now: number): void {
    this.core.tick(now);
    if (now >= this.#outbox.stepAt) this.#outbox.step(now);
    this.endTurn(now);
  }

  nextWakeAt(): number {
    return Math.min(this.core.nextWakeAt(), this.#outbox.stepAt);
  }

  write(write: Write, done: (answer: WriteAnswer) => void): void {
    this.#world.deliver(this.#world.hosts[this.ports.host]!.process!, () => {
      const key = saveMessage(this.#options, this.core, itemOf(write), this.ports.random.name(12), this.#time);
      this.#outbox.add(key, (result) => done('error' in result ? result.error : result));
    });
  }

  close(): void {
    this.#world.stop(this.ports.host, 'kill');
  }

  /** In whole ms, like `Date.now`. */
  get #time(): number {
    return Math.floor(this.#world.now + this.#world.jumpedMs);
  }
}
