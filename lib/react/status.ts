/** Whether a hook is connected, and if not, why. */
import type { Client, HalodError } from '../client/index.js';

export interface ViewStatus {
  /**
   * `connecting` at first and after a lost connection, and `connected` while messages arrive. `closed` means that
   * nothing more follows, because the channel has ended or because of `error`.
   */
  readonly status: 'connecting' | 'connected' | 'closed';
  /** Why the hook is not connected, in words for a developer. */
  readonly reason?: string;
  /** The error, if the channel was refused or has failed. */
  readonly error?: Error;
}

/** What the hooks need of a subscription to a channel or to a pattern. */
export interface ViewedSubscription {
  readonly position: string | undefined;
  on(event: 'error', listener: (error: Error) => void): this;
  on(event: 'close', listener: () => void): this;
  close(): void;
}

export const CONNECTED: ViewStatus = { status: 'connected' };
export const STARTING: ViewStatus = { status: 'connecting', reason: 'starting' };
export const NO_CHANNEL: ViewStatus = { status: 'connecting', reason: 'no channel yet' };

const RETRY_MS = 250;

/**
 * Calls `subscribe`, and reports errors instead of throwing, because React would unmount the whole page. If the client
 * is at its limit of channels, it retries until the returned function is called. Room often frees up soon: for example,
 * a chat with many finished answers needs each answer's channel only for a moment.
 */
export function subscribeWhenPossible(subscribe: () => void, report: (status: ViewStatus) => void): () => void {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const attempt = (): void => {
    try {
      subscribe();
    } catch (thrown) {
      const error = thrown as HalodError;
      if (error.code !== 'too-many') return report({ status: 'closed', reason: error.message, error });
      if (timer === undefined) report({ status: 'connecting', reason: error.message });
      timer = setTimeout(attempt, RETRY_MS);
    }
  };
  attempt();
  return () => clearTimeout(timer);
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
      report({
        status: 'closed',
        reason: client.state.state === 'closed' ? client.state.reason : 'the channel has ended',
      });
    });
}
