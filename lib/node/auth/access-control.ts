/** Creates and connects all parts that decide who may do what on a node. */

import type { NodeOptions } from '../../config/options.js';
import type { Core } from '../../core/core.js';
import { ClientMistakes } from '../client-mistakes.js';
import { append } from '../core-queries.js';
import type { Identity } from '../identity.js';
import { UserLog } from '../inspection/user-log.js';
import { Quotas } from '../limits/quotas.js';
import type { NodeContext } from '../node-context.js';
import type { Stats } from '../stats.js';
import { TokenExpiry } from '../transports/token-expiry.js';
import { AuthService } from './auth-service.js';
import { Authenticator } from './authenticator.js';
import { type AppCallbacks, Authorizer } from './authorizer.js';
import { Origins } from './origin.js';
import { PublishHook } from './publish-hook.js';
import { Revoker, type RevokerPorts } from './revoker.js';

type AccessControlPorts = RevokerPorts & { readonly stats: Stats };
type AccessParts = Pick<
  NodeContext,
  'expiry' | 'authorizer' | 'publishHook' | 'authenticator' | 'quotas' | 'mistakes' | 'userLog'
>;

export class AccessControl {
  readonly revoker: Revoker;
  readonly #options: NodeOptions;
  readonly #ports: AccessControlPorts;
  readonly #parts: AccessParts;

  /** `appCallbacks`: those of the app that embeds this node. Each takes precedence over `--auth-url` or `--publish-url`. */
  constructor(options: NodeOptions, appCallbacks: AppCallbacks, ports: AccessControlPorts) {
    const { stats, core, warn } = ports;
    this.#options = options;
    this.#ports = ports;
    const permissions = (): Core['permissions'] => core().permissions;
    const callbacks =
      options.authUrl === '' ? appCallbacks : { ...new AuthService(options, warn, stats), ...appCallbacks };
    const authorizer = new Authorizer(callbacks, { warn, permissions });
    const expiry = new TokenExpiry(() => core().slices);
    const userLog = new UserLog();
    const authenticator = new Authenticator(options, authorizer, { stats, warn, expiry, permissions, userLog });
    const publishHook = new PublishHook(options, appCallbacks.onPublish, {
      stats,
      warn,
      newId: () => core().newId(),
      publish: (message, ageMs) => append({ core: core(), now: ports.now }, message, ports.now() - ageMs),
    });
    const quotas = new Quotas(options, { ...ports, userLog });
    const mistakes = new ClientMistakes(stats, warn);
    this.#parts = { expiry, authorizer, publishHook, authenticator, quotas, mistakes, userLog };
    this.revoker = new Revoker(ports);
  }

  /** @throws Error if the file of `--token-jwks` or the revocations in `--data` cannot be read */
  async start(): Promise<void> {
    await this.#parts.authenticator.start();
    await this.revoker.open(this.#options.data);
  }

  stop(): void {
    this.#parts.authenticator.stop();
    this.#parts.expiry.stop();
  }

  /** What access control adds to the context shared by the node's parts. */
  contextParts(self: Identity): AccessParts & Pick<NodeContext, 'origins' | 'revoker'> {
    const { stats, core } = this.#ports;
    const { authorizer, authenticator } = this.#parts;
    const origins = new Origins(this.#options, authorizer.authenticates, authenticator, self, stats, core);
    return { ...this.#parts, origins, revoker: this.revoker };
  }
}
