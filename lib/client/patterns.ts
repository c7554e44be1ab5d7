/** Connects a subscription to a pattern with its client. Only pages that read a pattern load this code. */

import { HalodError } from '../base/errors.js';
import { PatternReader, pause } from '../reader/pattern-reader.js';
import {
  checkPattern,
  PATTERN_PACE_MS,
  type PageAnswer,
  type PageQuestion,
  warnOfIgnoredOptions,
} from '../wire/client/pattern-pages.js';
import type { WireMessage } from '../wire/messages.js';
import type { PatternOptions } from '../wire/queries.js';
import type { ClientCore } from './core/core.js';
import { CLIENT_LIMITS } from './core/limits.js';
import type { ClientState } from './core/ports.js';
import type { PatternListeners, PatternSubscription } from './pattern-subscription.js';

/** With many busy patterns a client asks for at most 100 pages a second, a tenth of a user's default `--user-message-rate`. */
const PACE_PER_PATTERN_MS = 10;
const TOKEN_CHECK_MS = 50;

export interface PatternCalls {
  readonly client: {
    readonly state: ClientState;
    on(event: 'state', listener: (state: ClientState) => void): unknown;
    off(event: 'state', listener: (state: ClientState) => void): unknown;
  };
  readonly listeners: PatternListeners;
  readonly core: Pick<ClientCore, 'token' | 'isClosed'>;
  query(request: PageQuestion): Promise<PageAnswer>;
  isForApplication(message: WireMessage): boolean;
  /** Called when a subscription that `ready()` waits for has become active or was closed. */
  onActive(): void;
}

const openPatternsByClient = new WeakMap<object, number>();

export function runPattern(
  subscription: PatternSubscription,
  pattern: object,
  options: PatternOptions,
  calls: PatternCalls,
): PatternReader {
  const { client, listeners } = calls;
  let isActive = false;
  const reader = new PatternReader(subscription, {
    ask: (request) => ask(request, calls, !isActive),
    ...listeners,
    isForApplication: calls.isForApplication,
    paceMs: (isBusy) =>
      Math.max(0, PACE_PER_PATTERN_MS * openPatternsByClient.get(client)! - PATTERN_PACE_MS) +
      (isBusy ? PATTERN_PACE_MS : 0),
  });
  const onState = (state: ClientState): void => {
    if (state.state === 'closed') reader.end(state.error && new HalodError(state.error.code, state.error.message));
    else if (state.state === 'connected' && isActive)
      listeners.emit('subscribed', { position: subscription.position! });
  };
  const onActiveOrClosed = (): void => {
    if (!isActive) calls.onActive();
    isActive = true;
  };
  openPatternsByClient.set(client, (openPatternsByClient.get(client) ?? 0) + 1);
  client.on('state', onState);
  subscription.on('subscribed', onActiveOrClosed).on('close', () => {
    openPatternsByClient.set(client, openPatternsByClient.get(client)! - 1);
    client.off('state', onState);
    onActiveOrClosed();
  });
  try {
    warnOfIgnoredOptions(pattern, options);
    checkPattern(subscription.match);
    if (openPatternsByClient.get(client)! > CLIENT_LIMITS.patternsMax)
      throw new HalodError('too-many', `a client may read at most ${CLIENT_LIMITS.patternsMax} patterns`);
    onState(client.state);
    reader.start(options);
  } catch (error) {
    reader.end(error as Error);
  }
  return reader;
}

/** Requests a page. Retries once with a new token if the old one may have been issued before the user got access. */
async function ask(request: PageQuestion, calls: PatternCalls, mayRenew: boolean): Promise<PageAnswer> {
  const { core, query } = calls;
  const { token } = core;
  try {
    return await query(request);
  } catch (error) {
    const { code } = error as HalodError;
    if (core.isClosed) throw error;
    // the reader retries for as long as the client tries to get a valid token
    if (token.mayFix(error as HalodError)) throw new HalodError('unavailable', 'no valid token');
    if (code !== 'forbidden' || !mayRenew || !token.request()) throw error;
    while (token.isAwaited) await pause(TOKEN_CHECK_MS);
    return ask(request, calls, false);
  }
}
