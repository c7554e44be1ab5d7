/** The keys of all channels that match a pattern, shared by all components that show them. */
import type { PatternSubscription } from '../client/index.js';
import { CONNECTED, type ViewStatus } from './status.js';
import { ignore, View } from './view.js';

/** What `useChannelState` returns for a pattern. */
export interface PatternStateView<V = unknown> extends ViewStatus {
  /**
   * A map from each channel's name to the values of its keys. A change replaces this map and the maps of the changed
   * channels.
   */
  readonly state: ReadonlyMap<string, ReadonlyMap<string, V>>;
}

export class ViewedPatternState extends View<PatternStateView> {
  #state: PatternStateView['state'] = new Map();

  protected subscribe(): PatternSubscription {
    const subscription = this.source.client().subscribe({ match: this.channel }, { state: true });
    let shown: PatternStateView['state'] = new Map();
    return subscription
      .on('state', (values) => {
        const state = new Map(shown);
        for (const channel of subscription.changedChannels!) {
          if (values.has(channel)) state.set(channel, new Map(values.get(channel)));
          else state.delete(channel);
        }
        shown = state;
        this.#state = state;
        this.batch.renderSoon();
      })
      .on('subscribed', () => this.setStatus(CONNECTED))
      .on('gap', ignore)
      .on('message', ignore);
  }

  protected show(status: ViewStatus): PatternStateView {
    return { state: this.#state, ...status };
  }
}
