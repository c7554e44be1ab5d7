/** Which view a hook gets for its arguments. These are not methods, so that a bundler can drop the unused views. */
import type { ChannelPattern } from '../client/index.js';
import type { ViewStatus } from './status.js';
import type { ViewStore } from './view.js';
import { type ChannelView, ViewedChannel, type ViewOptions } from './viewed-channel.js';
import type { ViewedChannels } from './viewed-channels.js';
import { ViewedPatternState } from './viewed-pattern-state.js';
import { ViewedState } from './viewed-state.js';
import { type StreamView, ViewedStream } from './viewed-stream.js';

export function channelView(
  channels: ViewedChannels,
  channel: string | null,
  options: ViewOptions,
): ViewStore<ChannelView> {
  return channels.view([channel, options.last, options.after], (source) => new ViewedChannel(source, options));
}

export function streamView(channels: ViewedChannels, channel: string | null): ViewStore<StreamView> {
  return channels.view([channel, 'stream'], (source) => new ViewedStream(source));
}

export function stateView(channels: ViewedChannels, channel: string | ChannelPattern | null): ViewStore<ViewStatus> {
  return typeof channel === 'object' && channel !== null
    ? channels.view([channel.match, 'pattern'], (source) => new ViewedPatternState(source))
    : channels.view([channel, 'state'], (source) => new ViewedState(source));
}
