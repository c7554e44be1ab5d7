/** Whether a hook is connected, and if not, why. */
import type { HookEvents } from '../client/client.js';
import type { Emitter } from '../client/emitter.js';
import type { Client, HalodError } from '../client/index.js';

/** Whether a hook is connected, and if not, why. */
export interface ViewStatus {
  /**
   * `connecting` at first and after a lost connection, and `connected` while messages arrive. `closed` means that
   * nothing more follows, because the channel has ended or because of `error`. After `forbidden`, the hook tries again
   * when your server calls `refresh`, and after a reconnect.
   */
  readonly status: 'connecting' | 'connected' | 'closed';
  /** Why the hook is not connected, in words for a developer. */
  readonly reason?: string;
  /** The error, if the channel was refused or has failed, or the hook waits because the client reads too many channels. */
  readonly error?: Error;
}

/** What the hooks need of a subscription to a channel or to a pattern. */
export interface ViewedSubscription {
  readonly channel?: string;
  readonly closed?: boolean;
  readonly failure?: Error | undefined;
  readonly position: string | undefined;
  on(event: 'error', listener: (error: Error) => void): this;
  on(event: 'subscribed' | 'close', listener: () => void): this;
  close(): void;
}

export const CONNECTED: ViewStatus = { status: 'connected' };
export const STARTING: ViewStatus = { status: 'connecting', reason: 'starting' };
export const ENDED: ViewStatus = { status: 'closed', reason: 'the channel has ended' };
export const NO_CHANNEL: ViewStatus = { status: 'connecting', reason: 'no channel yet' };

const RETRY_MS = 250;

/**
 * Calls `subscribe`, and reports errors instead of throwing, which would take the whole page down. If the client
 * is at its limit of channels, it retries until the returned function is called. Room often frees up soon: for example,
 * a chat with many finished answers needs each answer's channel only for a moment.
 *
 * If the subscription has closed and the server then chooses its channel, `subscribe` is called again with the chosen start.
 * A refused one is also tried again after a `refresh`, and after a reconnect, because the client may have missed one.
 */
export function subscribeWhenPossible(
  subscribe: (chosenStart?: string) => [Client, ViewedSubscription],
  report: (status: ViewStatus) => void,
): () => void {
  let timer: ReturnType<typeof setTimeout> | undefined;
  let stopWatching: (() => void) | undefined;
  const stop = (): void => {
    clearTimeout(timer);
    stopWatching?.();
  };
  const attempt = (chosenStart?: string): void => {
    stop();
    try {
      stopWatching = watchAccess(...subscribe(chosenStart), attempt);
    } catch (thrown) {
      const error = thrown as HalodError;
      if (error.code !== 'too-many') return report({ status: 'closed', reason: error.message, error });
      if (timer === undefined) report({ status: 'connecting', reason: error.message, error });
      timer = setTimeout(attempt, RETRY_MS);
    }
  };
  attempt();
  return stop;
}

/** Calls `reopen` when the subscription has closed and the server may allow it now, until the returned function is called. */
function watchAccess(
  client: Client,
  subscription: ViewedSubscription,
  reopen: (chosenStart?: string) => void,
): () => void {
  const events = client as unknown as Emitter<HookEvents>;
  let hasStarted = false;
  let wasRefreshed = false;
  const reopenIfRefused = (): void => {
    if ((subscription.failure as HalodError | undefined)?.code === 'forbidden') reopen();
  };
  const onChosen = ({ channel, after }: HookEvents['chosen']): void => {
    if (subscription.closed && subscription.channel === channel) reopen(after);
  };
  const onRefreshed = (): void => {
    wasRefreshed = true;
    reopenIfRefused();
  };
  subscription
    .on('subscribed', () => (hasStarted = true))
    // a refusal that was on its way may be older than the refresh
    .on('close', () => wasRefreshed && !hasStarted && reopenIfRefused());
  events.on('chosen', onChosen).on('refreshed', onRefreshed);
  return () => events.off('chosen', onChosen).off('refreshed', onRefreshed);
}

/** Reports each status but `connected`, which depends on what the hook has to load. */
export function watchStatus(
  client: Client,
  subscription: ViewedSubscription,
  report: (status: ViewStatus) => void,
): void {
  let error: Error | undefined;
  const onState = (): void => {
    const { state, reason } = client.state;
    if (state === 'connecting') report({ status: 'connecting', reason });
  };
  onState();
  client.on('state', onState);
  subscription
    .on('error', (failure) => (error = failure))
    .on('close', () => {
      client.off('state', onState);
      if (error) return report({ status: 'closed', reason: error.message, error });
      report(client.state.state === 'closed' ? { status: 'closed', reason: client.state.reason } : ENDED);
    });
}
