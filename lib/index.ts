/** `import { createNode } from 'halod'`: a node inside your own server. */

// TypeScript loads the types of Node.js only if a file or the app's `types` asks for them
/// <reference types="node" preserve="true" />

export { EXPLAINED_ERRORS as ERRORS } from './base/error-meanings.js';
export { type ErrorBody, type ErrorCode, HalodError } from './base/errors.js';
// re-exported from the client's entry, because `declare module 'halod/client'` compiles only if that entry's types are loaded
export type { Register } from './client/index.js';
export type { AllOptions as NodeOptions, GivenOptions } from './config/options.js';
export { OptionError } from './config/options.js';
export type { SourceBatch, SourceEntry, SourceOptions } from './config/source.js';
export type { RevocationResult } from './core/clients/access/spread.js';
export type { ClusterInfo, NodeInfo } from './core/cluster/cluster-info.js';
export type { Core as NodeCore } from './core/core.js';
export type { Snapshot } from './core/features/presence/types.js';
export type { DrainProgress, NodeState } from './core/host/ports.js';
export { createToken, type NewToken } from './node/access/auth/create-token.js';
export type {
  AppAction as Action,
  AskedPattern,
  Authenticate,
  Authorize,
  ClientIdentity,
  Middleware,
  OnPublish,
  PreparedRequest,
  Who,
} from './node/access/auth/hooks.js';
export type { KickOptions, RevokeOptions, RevokeResult } from './node/access/auth/revoker.js';
export { toRequest } from './node/access/auth/to-request.js';
export type { AppPatternSubscription } from './node/app/pattern-subscription.js';
export type { AppSubscription, AppSubscriptionEvents } from './node/app/subscription.js';
export { type CreateNodeOptions, createNode } from './node/create-node.js';
export type { Node } from './node/node.js';
export type { CloseOptions, NodeEvents } from './node/process/events.js';
export type { AppPublishOptions } from './node/services/publish.js';
export { type SharedNodeOptions, sharedNode } from './node/shared-node.js';
export { toEventStream } from './node/to-event-stream.js';
export type { Consumer } from './reader/consumer.js';
export type { ConsumeOptions, GroupChannels, GroupGap, WorkContext } from './wire/client/groups.js';
export type {
  ChannelInfo,
  ChannelList,
  ChannelListOptions,
  Explanation,
  UserInfo,
  UserList,
  UserListOptions,
} from './wire/client/inspection.js';
export type { GapReason, PublishedResult, WireMessage } from './wire/messages.js';
export type {
  ChannelPattern,
  History,
  HistoryOptions,
  PatternOptions,
  PatternState,
  Presence,
} from './wire/queries.js';
