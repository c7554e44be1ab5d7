/** Creates and connects all parts that decide who may do what on a node. */

import type { IncomingMessage } from 'node:http';
import type { Launcher } from '../../config/openness.js';
import type { NodeOptions } from '../../config/options.js';
import type { Core } from '../../core/core.js';
import type { LoginGrant, Refreshable } from '../../core/host/ports.js';
import type { Identity } from '../peers/identity.js';
import { append } from '../process/core-queries.js';
import type { Stats } from '../process/stats.js';
import { AuthService } from './auth/auth-service.js';
import { Authenticator } from './auth/authenticator.js';
import { Authorizer } from './auth/authorizer.js';
import { HookCalls } from './auth/hook-calls.js';
import type { AppCallbacks } from './auth/hooks.js';
import { openChannelsOf } from './auth/open-channels.js';
import { Origins } from './auth/origin.js';
import { PublishHook } from './auth/publish-hook.js';
import { RecheckSchedule } from './auth/recheck-schedule.js';
import { Revoker, type RevokerPorts } from './auth/revoker.js';
import { TokenExpiry } from './auth/token-expiry.js';
import { Choices } from './chosen/choices.js';
import { Quotas } from './limits/quotas.js';
import { ClientMistakes } from './logs/client-mistakes.js';
import { UserLog } from './logs/user-log.js';

type AccessControlPorts = RevokerPorts & { readonly stats: Stats; readonly launcher: Launcher };

interface AccessParts {
  readonly hookCalls: HookCalls;
  readonly rechecks: RecheckSchedule;
  readonly expiry: TokenExpiry;
  readonly authorizer: Authorizer;
  readonly publishHook: PublishHook;
  readonly authenticator: Authenticator;
  readonly quotas: Quotas;
  readonly mistakes: ClientMistakes;
  readonly userLog: UserLog;
}

export class AccessControl {
  readonly revoker: Revoker;
  readonly choices: Choices;
  readonly hookCalls: HookCalls;
  readonly #options: NodeOptions;
  readonly #ports: AccessControlPorts;
  readonly #parts: AccessParts;
  readonly #service: AuthService | undefined;

  /** `appCallbacks`: those of the app that embeds this node. Each takes precedence over `--auth-url` or `--publish-url`. */
  constructor(options: NodeOptions, appCallbacks: AppCallbacks, ports: AccessControlPorts) {
    const { stats, core, warn } = ports;
    this.#options = options;
    this.#ports = ports;
    const permissions = (): Core['permissions'] => core().permissions;
    const service = options.authUrl === '' ? undefined : new AuthService(options, warn, stats);
    this.#service = service;
    const callbacks = service === undefined ? appCallbacks : { ...service, ...appCallbacks };
    const chooser = service && options.authSubscriptions && !appCallbacks.subscriptions ? service : appCallbacks;
    const hookCalls = new HookCalls(ports.now, warn);
    this.hookCalls = hookCalls;
    const rechecks = new RecheckSchedule(options.recheckEveryMs, hookCalls);
    this.choices = new Choices(chooser, options.clientChannels, { ...ports, rechecks });
    const addressOf = (request: IncomingMessage): string => quotas.addressOf(request);
    const authorizer = new Authorizer(callbacks, openChannelsOf(options, callbacks), {
      warn,
      permissions,
      hookCalls,
      addressOf,
    });
    const expiry = new TokenExpiry(() => core().slices);
    const mistakes = new ClientMistakes(stats, warn);
    const userLog = new UserLog(mistakes.onRefusedPublish);
    const authenticator = new Authenticator(options, authorizer, { ...ports, expiry, permissions, userLog });
    const publishHook = new PublishHook(options, appCallbacks.onPublish || undefined, {
      stats,
      warn,
      newId: () => core().newId(),
      publish: (message, ageMs) => append({ core: core(), now: ports.now }, message, ports.now() - ageMs),
    });
    const quotas = new Quotas(options, { ...ports, userLog });
    this.#parts = { hookCalls, rechecks, expiry, authorizer, publishHook, authenticator, quotas, mistakes, userLog };
    this.revoker = new Revoker(ports);
  }

  /** @throws Error if the file of `--token-jwks` or the revocations in `--data` cannot be read */
  async start(): Promise<void> {
    await this.#parts.authenticator.start();
    await this.revoker.open(this.#options.data);
  }

  /** Resolves once each login is confirmed or has a refusal. */
  reauthenticate(user: string, logins: readonly LoginGrant[]): Promise<void> {
    this.#service?.forgetIdentitiesOf(user);
    return this.#parts.authorizer.logins.onLogout(user, logins);
  }

  /** Resolves once the app has answered about the user's channels and about each of these clients. */
  async refresh(user: string, clients: readonly Refreshable[]): Promise<void> {
    this.#service?.forgetIdentitiesOf(user);
    const refreshed = clients.map((client) => new Promise<void>((done) => client.refresh(done)));
    await Promise.all([this.choices.refresh(user), ...refreshed]);
  }

  refuseClients(): void {
    this.#parts.authenticator.refuseClients();
  }

  stop(): void {
    this.#parts.authenticator.stop();
    this.#parts.expiry.stop();
  }

  /** What access control adds to the context shared by the node's parts. */
  contextParts(self: Identity): AccessParts & { origins: Origins; revoker: Revoker; choices: Choices } {
    const { stats, core } = this.#ports;
    const { authorizer, authenticator } = this.#parts;
    const origins = new Origins(this.#options, authorizer.authenticates, authenticator, self, stats, core);
    return { ...this.#parts, origins, revoker: this.revoker, choices: this.choices };
  }
}
