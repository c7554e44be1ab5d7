/** The calls of an app to one node, as over HTTP. They use only the outer API of the core. */

import { HalodError } from '../../../lib/base/errors.js';
import type { Core } from '../../../lib/core/core.js';
import { historyAnswer } from '../../../lib/core/delivery/history/history-answer.js';
import type { AppendResult } from '../../../lib/wire/entry/entry.js';
import { DeliveryNodeProgram } from '../delivery/node-program.js';
import {
  type ChannelApi,
  itemOf,
  NO_CONNECTION,
  READ_LIMIT,
  type ReadKind,
  type WriteAnswer,
} from '../model/callers.js';
import { textsIn, type Write } from '../model/history.js';
import type { World } from '../world.js';

const DELAY_MS = 0.5;

export class NodeApi implements ChannelApi {
  readonly #world: World;
  readonly #host: number;

  constructor(world: World, host: number) {
    this.#world = world;
    this.#host = host;
  }

  get node(): string {
    return String(this.#host);
  }

  protected get isRunning(): boolean {
    return this.#world.hosts[this.#host]!.process !== undefined;
  }

  write(write: Write, done: (answer: WriteAnswer) => void): void {
    if (!this.isRunning) return done(NO_CONNECTION);
    const { id, ...item } = itemOf(write);
    const onResult = (result: AppendResult): void =>
      this.later(() => done(result.ok ? result : new HalodError(result.code, result.message)));
    this.call((core, now) => {
      const user = write.sender ?? write.user;
      const message = { ...item, user, explicitId: id ?? core.newId(), publisher: '', seq: 0 };
      core.publish({ ...message, firstTriedAt: now, done: onResult }, now);
    });
  }

  read(kind: ReadKind, channel: string, done: (texts: string[]) => void): void {
    const answer: Parameters<Core['history']>[3] = (result) => {
      // a page that ends early, before a value that is not committed, is not the whole state
      if (!result.ok || result.value.hasMore) return;
      const texts = historyAnswer(result.value, ({ data }) => textsIn(data)).messages.flat();
      this.later(() => done(texts));
    };
    this.call((core, now) => core.history(channel, kind === 'state' ? kind : '', READ_LIMIT, answer, now));
  }

  /** The call waits while the node is stalled, and is lost if it does not run. */
  call(run: (core: Core, now: number) => void): void {
    const world = this.#world;
    const { process } = world.hosts[this.#host]!;
    const program = process?.program;
    if (!(program instanceof DeliveryNodeProgram)) return;
    this.later(() => world.deliver(process!, () => program.withCore(run, world.now + process!.clockOffset)));
  }

  protected later(run: () => void): void {
    this.#world.at(this.#world.now + DELAY_MS, run);
  }
}
