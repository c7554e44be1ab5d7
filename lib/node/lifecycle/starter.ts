/** What the `halod` command or `createNode` gives a node besides its options, and what it gets back. */

import type { Launcher } from '../../config/openness.js';
import type { NodeOptions, SecretOption } from '../../config/options.js';
import type { MemberTransition } from '../../core/cluster/events.js';
import type { Core } from '../../core/core.js';
import type { NodePorts } from '../../core/host/ports.js';
import type { Consumer } from '../../reader/consumer.js';
import type { AdminAct } from '../access/logs/admin-log.js';
import type { DataChoice } from '../disk/data-choice.js';
import type { Identity } from '../peers/identity.js';
import type { SeedRefusal } from '../peers/links/seed-refusal.js';
import type { ShutDown } from './shutdown/handle-signals.js';

export type CreateCore = (options: NodeOptions, identity: Identity, url: string, ports: NodePorts) => Core;

/** Who runs the node: the `halod` command, or an app. */
export interface Starter {
  /** For an app, messages name options as it writes them, instead of flags. Default: `start`. */
  readonly launcher?: Launcher;
  /** Warnings that came up while the options were read. */
  readonly optionWarnings?: readonly string[];
  /** Refuses the start, or a group, of an app that has not said where to store. */
  readonly dataChoice?: DataChoice;
  /** `historyMemory` was fitted to the machine, so the node raises it if the stored history needs more. */
  readonly hasDefaultMemory?: boolean;
  /** If present, clients that come without a proxy may fail over to other nodes (direct-urls.ts). */
  readonly failover?: { readonly usesCookies: boolean } | undefined;
  /** If true, the node waits for `data` and `adminPort` to be released, instead of failing. */
  readonly mayHavePredecessor?: boolean;
  /** Whether a failed start rejects `createNode`, so that the app never gets the node. */
  awaitsStart?(): boolean;
  /** Called if the node has stopped by itself, and `failed` had no listener. */
  onUnhandledFailure?(error: Error): void;
  /** Called for each `consume` of the app. */
  readonly onWorker?: ((group: string, worker: Consumer) => void) | undefined;
  /** Called when a seed refuses this node for good. Without this callback, the node keeps trying its seeds. */
  onRefused?(refusal: SeedRefusal): void;
  /** These three are for the command's log. They must not call the node, because the core may be running. */
  onMemberChange?(change: MemberTransition): void;
  onAdminAct?(act: AdminAct): void;
  onNotice?(text: string): void;
  /** Called by the constructor. The parts may be used once the node has started. */
  takeReloadable?(parts: Reloadable): void;
  /** Called by the constructor. */
  takeShutDown?(shutDown: ShutDown): void;
}

export interface Reloadable {
  /** An option that has secrets must keep at least one, and an empty one must stay empty. */
  replaceSecrets(secrets: Pick<NodeOptions, SecretOption>): void;
  /** These two resolve with whether there was a change. If they reject, the old values stay in use. */
  reloadKeySet(): Promise<boolean>;
  reloadCertificate(): Promise<boolean>;
  /** `listener` is called when the node has switched to new TLS files by itself. */
  onCertificateRenewal(listener: () => void): void;
}
