/** The keys of all channels that match a pattern, shared by all components that show them. */
import type { PatternSubscription } from '../client/index.js';
import { ignore, View, type ViewStatus } from './view.js';

export interface PatternStateView<V = unknown> extends ViewStatus {
  /** By channel, the newest value of each key. After a change, this map and those of the changed channels are new ones. */
  readonly state: ReadonlyMap<string, ReadonlyMap<string, V>>;
}

export class ViewedPatternState extends View<PatternStateView> {
  readonly initial: PatternStateView = { state: new Map(), status: 'connecting' };

  protected subscribe(): PatternSubscription {
    const subscription = this.source.client().subscribe({ match: this.source.channel }, { state: true });
    let shown = this.initial.state;
    return subscription
      .on('state', (values) => {
        const state = new Map(shown);
        for (const channel of subscription.changedChannels!) {
          if (values.has(channel)) state.set(channel, new Map(values.get(channel)));
          else state.delete(channel);
        }
        shown = state;
        this.set({ state });
      })
      .on('subscribed', () => this.set({ status: 'connected' }))
      .on('gap', ignore)
      .on('message', ignore);
  }

  /** Never called, because a pattern's changes already come in batches. */
  protected render(): void {}
}
