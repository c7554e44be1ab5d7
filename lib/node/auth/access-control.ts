/** Creates and connects all parts that decide who may do what on a node. */

import type { NodeOptions } from '../../config/options.js';
import type { Core } from '../../core/node.js';
import { ClientMistakes } from '../client-mistakes.js';
import type { Identity } from '../identity.js';
import { UserLog } from '../inspection/user-log.js';
import { Quotas } from '../limits/quotas.js';
import type { NodeContext } from '../node-context.js';
import type { Stats } from '../stats.js';
import { TokenExpiry } from '../transports/token-expiry.js';
import { type AppCallbacks, AppGate } from './app-gate.js';
import { AuthService } from './auth-service.js';
import { Authenticator } from './authenticator.js';
import { Origins } from './origin.js';
import { PublishHook } from './publish-hook.js';
import { Revoker } from './revoker.js';

export interface AccessControlPorts {
  readonly stats: Stats;
  core(): Core;
  now(): number;
  requestFlush(): void;
  /** Logs a warning for operators. */
  warn(text: string): void;
}

export class AccessControl {
  readonly revoker: Revoker;
  readonly #options: NodeOptions;
  readonly #ports: AccessControlPorts;
  readonly #expiry = new TokenExpiry(() => this.#ports.core().slices);
  readonly #gate: AppGate;
  readonly #userLog = new UserLog();
  readonly #publishHook: PublishHook;
  readonly #authenticator: Authenticator;

  /** `appCallbacks`: `authenticate` and `authorize` of the app in this process. Each is used instead of asking `--auth-url`. */
  constructor(options: NodeOptions, appCallbacks: AppCallbacks, ports: AccessControlPorts) {
    const { stats, core, warn } = ports;
    this.#options = options;
    this.#ports = ports;
    const permissions = (): Core['permissions'] => core().permissions;
    const callbacks = options.authUrl === '' ? appCallbacks : { ...new AuthService(options, warn), ...appCallbacks };
    this.#gate = new AppGate(callbacks, { warn, permissions });
    this.#authenticator = new Authenticator(options, this.#gate, {
      stats,
      warn,
      expiry: this.#expiry,
      permissions,
      userLog: this.#userLog,
    });
    this.#publishHook = new PublishHook(options, appCallbacks.onPublish, {
      warn,
      newId: () => core().newId(),
      publish: (message, ageMs) =>
        new Promise((done) => {
          core().publish({ ...message, firstTriedAt: ports.now() - ageMs, done }, ports.now());
          ports.requestFlush();
        }),
    });
    this.revoker = new Revoker(ports);
  }

  /** @throws Error if the file of `--token-jwks` or the revocations in `--data` cannot be read */
  async start(): Promise<void> {
    await this.#authenticator.start();
    await this.revoker.open(this.#options.data);
  }

  stop(): void {
    this.#authenticator.stop();
    this.#expiry.stop();
  }

  /** What access control adds to the context shared by the node's parts. */
  contextParts(
    self: Identity,
  ): Pick<
    NodeContext,
    'expiry' | 'gate' | 'publishHook' | 'authenticator' | 'origins' | 'quotas' | 'revoker' | 'mistakes' | 'userLog'
  > {
    const { stats, core, warn } = this.#ports;
    const quotas = new Quotas(this.#options, { ...this.#ports, userLog: this.#userLog });
    const origins = new Origins(this.#options, this.#gate.authenticates, this.#authenticator, self, stats, core);
    return {
      expiry: this.#expiry,
      gate: this.#gate,
      publishHook: this.#publishHook,
      authenticator: this.#authenticator,
      origins,
      quotas,
      revoker: this.revoker,
      mistakes: new ClientMistakes(stats, warn),
      userLog: this.#userLog,
    };
  }
}
