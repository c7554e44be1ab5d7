/** The body of a stream or poll that is requested with POST, because its channels and positions do not fit into a URL. */

import { HalodError } from '../../../base/errors.js';
import { checkForTypos } from '../../../base/misspelling.js';
import type { NodeOptions } from '../../../config/options.js';
import { readPresenceRequest } from '../../../wire/client/presence-request.js';
import type { After, PresenceRequest } from '../../../wire/messages.js';
import { checkChannel } from '../../../wire/names.js';
import { parseAfter } from '../../../wire/position/after.js';
import { parseObject } from '../http/request.js';

interface ParsingContext {
  readonly options: NodeOptions;
}

export interface Subscriptions {
  readonly starts: ReadonlyMap<string, After>;
  readonly presence: ReadonlyMap<string, PresenceRequest>;
  /** The channels that the client has marked with `wasChosen`. */
  readonly formerlyChosen: readonly string[];
  readonly waitMs: number | undefined;
}

/** @throws HalodError */
export function parseSubscriptions(body: string, { options }: ParsingContext): Subscriptions {
  const channelsMax = options.clientChannels;
  const { channels, waitMs } = parseObject(body);
  // one more for the user's own channel
  if (!Array.isArray(channels) || channels.length > channelsMax + 1) {
    throw new HalodError('bad-request', `channels must be a list of at most ${channelsMax} objects`);
  }
  if (waitMs !== undefined && !(Number.isSafeInteger(waitMs) && (waitMs as number) >= 0)) {
    throw new HalodError('bad-request', 'waitMs must be a whole number');
  }
  const starts = new Map<string, After>();
  const presence = new Map<string, PresenceRequest>();
  const formerlyChosen: string[] = [];
  for (const item of channels) {
    const { channel, after = 'now', presence: wanted, wasChosen } = (item ?? {}) as Record<string, unknown>;
    if (typeof channel !== 'string')
      throw new HalodError('bad-channel', 'each item of channels needs a field channel, which must be a string');
    checkChannel(channel);
    checkForTypos('field', Object.keys(item), ['channel', 'after', 'presence', 'wasChosen']);
    if (typeof after !== 'string') throw new HalodError('bad-position', 'after must be a string');
    parseAfter(after); // throws if it is invalid
    starts.set(channel, after);
    const request = readPresenceRequest(wanted);
    if (request !== undefined) presence.set(channel, request);
    if (wasChosen === true) formerlyChosen.push(channel);
  }
  return { starts, presence, formerlyChosen, waitMs: waitMs as number | undefined };
}
