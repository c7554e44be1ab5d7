/** The objects that the parts of a running node share. */

import type { NodeOptions } from '../config/options.js';
import type { Core } from '../core/core.js';
import type { Random } from '../core/runtime/random.js';
import type { Entry } from '../wire/entry/entry.js';
import type { AdminLog } from './admin-log.js';
import type { Authenticator } from './auth/authenticator.js';
import type { Authorizer } from './auth/authorizer.js';
import type { Origins } from './auth/origin.js';
import type { PublishChecks } from './auth/publish-checks.js';
import type { PublishHook } from './auth/publish-hook.js';
import type { Revoker } from './auth/revoker.js';
import type { Boundary } from './boundary.js';
import type { ClientMistakes } from './client-mistakes.js';
import type { DirectUrls } from './direct-urls.js';
import type { GroupService } from './groups/group-service.js';
import type { Trend } from './inspection/trend.js';
import type { UserLog } from './inspection/user-log.js';
import type { BodyBudget } from './limits/body-budget.js';
import type { Intake } from './limits/intake.js';
import type { OwnPublishes } from './limits/own-publishes.js';
import type { Quotas } from './limits/quotas.js';
import type { MemberSettings } from './settings/member-settings.js';
import type { SourceList } from './sources/status.js';
import type { Stats } from './stats.js';
import type { Certificate } from './tls/certificate.js';
import type { ClientBacklogs } from './transports/backlog.js';
import type { Departures } from './transports/departures.js';
import type { Pinger } from './transports/pinger.js';
import type { TokenExpiry } from './transports/token-expiry.js';
import type { WriteQueue } from './transports/write-queue.js';

export interface NodeContext {
  readonly core: Core;
  readonly options: NodeOptions;
  readonly settings: Pick<MemberSettings, 'countDiffering' | 'retentionOptions'>;
  readonly url: string;
  readonly stats: Stats;
  readonly authenticator: Authenticator;
  readonly authorizer: Authorizer;
  readonly publishHook: PublishHook;
  readonly publishChecks: PublishChecks;
  /** Tracks which messages have reached the users to whose own channels they were sent: see app/unreached.ts. */
  readonly unreached: { watches(channel: string): boolean; onTaken(user: string, entry: Entry): void };
  readonly revoker: Revoker;
  readonly origins: Origins;
  readonly mistakes: ClientMistakes;
  readonly userLog: UserLog;
  readonly adminLog: AdminLog;
  readonly certificate: Pick<Certificate, 'expiresAt'>;
  readonly trend: Trend;
  readonly groups: GroupService;
  /** Null unless the node is in an app's server, and the app has not set the option `relay`. */
  readonly directUrls: DirectUrls | null;
  readonly random: Random;
  readonly writes: WriteQueue;
  readonly departures: Departures;
  readonly quotas: Quotas;
  readonly intake: Intake;
  readonly ownPublishes: OwnPublishes;
  /** Apps have a budget of their own, which clients cannot use up. */
  readonly bodies: { readonly ofApps: BodyBudget; readonly ofClients: BodyBudget };
  readonly backlog: ClientBacklogs;
  readonly pinger: Pinger;
  readonly expiry: TokenExpiry;
  readonly boundary: Boundary;
  /** Null if no source is configured. */
  readonly sources: SourceList | null;
  /** The core's monotonic clock, in milliseconds. */
  now(): number;
  /** Keeps the next turns short, because more connections may be waiting. */
  onConnectionAccepted(): void;
  /** Returns true once after a long stall of the event loop. Input that arrived meanwhile is too old to handle. */
  wasStalled(): boolean;
  /** Hands over slots and clients and stops, as on SIGTERM. Calls `onFreed` once the ports and the directory are free. */
  drainAndStop(onFreed?: () => void): void;
}
