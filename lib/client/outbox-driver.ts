/** Runs the `Outbox` of a client, and turns what it reports into the client's events. Loaded only with the option `outbox`. */

import { HalodError } from '../base/errors.js';
import { warnUnheard } from '../reader/backlog.js';
import type { ClientCore } from './core/core.js';
import { AT_ONCE, dataOf, Outbox, SCAN_MS, userOf } from './core/outbox.js';
import type { PublishDone } from './core/ports.js';
import type { OutboxOptions, SavedMessage } from './core/saved-message.js';
import type { PendingMessage, Unsent } from './options.js';
import type { Runtime } from './runtime.js';

interface OutboxClient {
  pending: readonly PendingMessage[];
  on(event: 'state', listener: () => void): unknown;
}

type Emit = (event: 'pending' | 'unsent' | 'error', value: readonly PendingMessage[] | Unsent | Error) => boolean;

/** Takes over a message that the client has saved under this key. */
export type AddToOutbox = (key: string, done: PublishDone) => void;

export function runOutbox(
  client: OutboxClient,
  core: ClientCore,
  runtime: Runtime,
  options: OutboxOptions,
  emit: Emit,
): AddToOutbox {
  const report = (error: Error): void => {
    if (!emit('error', error)) warnUnheard(error);
  };
  const lock = (name: string, onGranted: () => void): (() => void) =>
    requestLock(name, () => {
      onGranted();
      stepSoonIfDue();
    });
  const outbox = new Outbox(core, options, {
    time: Date.now,
    random: Math.random,
    // insecure origins and React Native have no locks, and servers have no tabs
    lock: globalThis.origin && globalThis.navigator?.locks ? lock : undefined,
    // listeners may call the client, so they wait until the step has ended
    onPending: (messages) => {
      client.pending = messages.map(pendingOf);
      // an empty list waits for a timer, because a message that the application has just saved may not be added yet
      const defer = messages.length > 0 ? queueMicrotask : setTimeout;
      defer(() => emit('pending', client.pending));
    },
    onUnsent: (saved, { code, message }, isAwaited) =>
      queueMicrotask(() => {
        const hasListener = emit('unsent', { message: pendingOf(saved), error: new HalodError(code, message) });
        if (hasListener || isAwaited) return;
        report(new HalodError(code, `a message to ${saved.message.channel} has left the outbox: ${message}`));
      }),
    onHeldUp: (saved, { code, message }) =>
      queueMicrotask(() =>
        report(new HalodError(code, `a message to ${saved.message.channel} waits in the outbox: ${message}`)),
      ),
    onStorageError: (error) => queueMicrotask(() => report(error as Error)),
  });
  let timer: ReturnType<typeof setTimeout> | undefined;
  let lastUser: string | undefined;
  const reportOtherUser = (): void => {
    const { user } = core.manager;
    if (user === lastUser) return;
    lastUser = user;
    if (user === options.user) return;
    const why = `the option user is "${options.user}", but the client is connected as "${user}"`;
    report(new HalodError('forbidden', `${why}; the messages of "${options.user}" stay in the outbox`));
  };
  const step = (): void => {
    clearTimeout(timer);
    if (core.isClosed) return outbox.close();
    runtime.run((now) => outbox.step(now));
    timer = setTimeout(step, Math.max(0, outbox.stepAt - performance.now()));
    reportOtherUser();
  };
  // a microtask, because a browser delays the timers of a hidden tab
  const stepSoonIfDue = (): void =>
    queueMicrotask(() => {
      if (outbox.stepAt === AT_ONCE || core.isClosed) step();
    });
  core.onHeard = (message, now) => {
    outbox.onMessage(message, now);
    if (outbox.stepAt === AT_ONCE) stepSoonIfDue();
  };
  client.on('state', stepSoonIfDue);
  // the first step waits until the client has added the messages that it saved while this code was loading
  timer = setTimeout(step);
  return (key, done) => {
    outbox.add(key, done);
    stepSoonIfDue();
  };
}

/** Returns a function that releases the lock. If the browser denies locks, as in a sandboxed frame, the lock counts as granted. */
function requestLock(name: string, onGranted: () => void): () => void {
  let release: () => void;
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const hold = (): Promise<void> => {
    onGranted();
    return released;
  };
  navigator.locks.request(name, hold).catch(onGranted);
  // the release is delayed, because another tab could otherwise get the lock before it sees this tab's last write
  return () => setTimeout(release, SCAN_MS);
}

function pendingOf(saved: SavedMessage): PendingMessage {
  const { id, channel, key, replaces, kind } = saved.message;
  const user = userOf(saved);
  return {
    id,
    channel,
    data: dataOf(saved),
    time: saved.time,
    ...(user && { user }),
    ...(key !== undefined && { key }),
    ...(replaces !== undefined && { replaces }),
    ...(kind && { end: kind === 'end' ? true : 'error' }),
  };
}
