/** Types that public signatures mention, but the package does not export. Each page describes those that it mentions. */
export type { Listener } from '../../../lib/client/emitter.js';
export type { Deleted } from '../../../lib/client/subscription.js';
export type { ChannelOptions, Preset, WhenShort } from '../../../lib/config/options.js';
export type { WantedNodes } from '../../../lib/core/cluster/scaling/cluster-load.js';
export type { ChannelEvent, MemberEvent, UserEvent } from '../../../lib/core/features/presence/types.js';
export type { Restored } from '../../../lib/core/log/ports.js';
export type { AboutMessage } from '../../../lib/node/access/auth/hooks.js';
export type { AppServer } from '../../../lib/node/entrances/server/embedding.js';
export type { MessageOnlyHandler, WhenFull, WorkHandler } from '../../../lib/wire/client/groups.js';
export type { ChannelFigures, ConnectionInfo, UserFigures, UserIncident } from '../../../lib/wire/client/inspection.js';
export type { After, ListedDeletion, PatternGap } from '../../../lib/wire/messages.js';
export type { StartOptions } from '../../../lib/wire/queries.js';
export type { WritableOptions } from '../../../lib/writer/channel-writer.js';
