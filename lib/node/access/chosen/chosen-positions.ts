/**
 * The position of a plain stream or poll whose channels the app chooses: `1!<hash>.<hash>…!<vector>!<vector>…`. It has a hash
 * for each channel, so it stays valid when channels are added or removed.
 */
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { StreamPositions } from '../../../core/clients/session/stream-positions.js';
import { checkGrammar, formatPosition, parseVector } from '../../../wire/position/position.js';
import { hash32 } from '../../../wire/slot.js';
import type { Stays } from './choice.js';

export class ChosenPositions extends StreamPositions {
  readonly stays: Stays;
  readonly #ownChannel: string;
  readonly #hashes: readonly string[];

  /** @throws HalodError `too-many`, because the position must fit into a URL or a header */
  constructor(user: string, stays: Stays) {
    super([`@${user}`, ...stays.keys()]);
    this.stays = stays;
    this.#ownChannel = `@${user}`;
    this.#hashes = this.channels.map(hashOf);
    if (stays.size <= LIMITS.channelsPerStream) return;
    const limit = `a plain stream or poll reads at most ${LIMITS.channelsPerStream}`;
    throw new HalodError('too-many', `the user has ${stays.size} channels, but ${limit}; use halod's client`);
  }

  override resume(after: string): boolean {
    checkGrammar(after);
    // a reader that began before the app chose any channels has the position of the user's own
    const text = after[1] === '~' ? `1!${hashOf(this.#ownChannel)}!${after.slice(2)}` : after;
    const [, list, ...vectors] = text.split('!');
    const hashes = list!.split('.');
    if (hashes.length !== vectors.length || !hashes.includes(hashOf(this.#ownChannel))) return false;
    for (const channel of this.channels) {
      const vector = vectors[hashes.indexOf(hashOf(channel))];
      const start = vector === undefined ? this.stays.get(channel)!.after : formatPosition(parseVector(vector));
      if (start !== 'now') this.set(channel, start);
    }
    return true;
  }

  /** Ignores late answers about a channel that was removed. */
  override set(channel: string, position: string): void {
    if (this.channels.includes(channel)) super.set(channel, position);
  }

  override toString(): string {
    if (!this.isComplete) return '';
    return ['1', this.#hashes.join('.'), ...this.channels.map((channel) => this.positionOf(channel)!.slice(2))].join(
      '!',
    );
  }
}

function hashOf(channel: string): string {
  return hash32(channel).toString(36);
}
