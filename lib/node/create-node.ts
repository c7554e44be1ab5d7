/** Starts a node inside your own process, on its own port or below a path of your server. */

import { setImmediate, setTimeout } from 'node:timers/promises';
import { isMainThread } from 'node:worker_threads';
import { TIMEOUTS } from '../base/timeouts.js';
import { completeOptions } from '../config/complete.js';
import { withRepairedNames } from '../config/environment.js';
import { checkNoneLost } from '../config/lost-settings.js';
import { isOpen, usesTokens } from '../config/openness.js';
import { type GivenOptions, type NodeOptions, OptionError } from '../config/options.js';
import { addEnvironment } from '../config/resolve.js';
import { Core } from '../core/core.js';
import { DataChoice } from './disk/data-choice.js';
import {
  type AppServer,
  checkPath,
  checkSeeds,
  DEFAULT_PATH,
  type Embedding,
  hasTls,
  seedUrl,
  sharesPort,
} from './entrances/server/embedding.js';
import { listensSoon } from './entrances/server/server-mount.js';
import { coreOptions } from './lifecycle/core-options.js';
import { type ShutDown, shutDownOnSignals } from './lifecycle/shutdown/handle-signals.js';
import { checkPm2 } from './lifecycle/shutdown/pm2.js';
import type { Starter } from './lifecycle/starter.js';
import { Node } from './node.js';
import { optionNamesFor } from './process/warnings.js';

/** The options of `createNode`. Most of them are also flags of `halod start`, and have the same defaults. */
export interface CreateNodeOptions extends GivenOptions, Embedding {
  /**
   * If `true`, missing options are taken from `HALOD_…` environment variables and from the files that these name.
   * Default: `false`.
   */
  readonly env?: boolean;
  /**
   * If `true`, SIGTERM and SIGINT shut the node down. It hands over its data at once, while your requests, jobs and
   * streams get 8 s to finish, or `drainTimeoutMs` if you set that. Your own handlers for the signal run as usual, and
   * can use the node until they end the process. Without any, the process exits. Default: `true` with `server`, and
   * otherwise `false`.
   */
  readonly handleSignals?: boolean;
}

const HOOKS = ['use', 'authenticate', 'authorize', 'subscriptions', 'onPublish'] as const;
const CREATE_NODE_ONLY_OPTIONS: readonly (keyof CreateNodeOptions)[] = [
  'env',
  'handleSignals',
  'server',
  'path',
  ...HOOKS,
];

const OPTIONS_DECIDED_BY_SERVER = ['host', 'port', 'tlsCert', 'tlsKey', 'workers'] as const;

/**
 * Starts a node in your process, either on a path of your `server` or on a port of its own.
 *
 * The promise resolves once the node serves. If you have not called `server.listen` yet, it resolves at once, and the
 * node starts when the server listens. A failed start then emits `failed`, or ends the process if that has no listener.
 * @throws OptionError if an option is not valid
 * @example
 * ```ts
 * import { createServer } from 'node:http';
 * import { createNode } from 'halod';
 *
 * const server = createServer();
 * const node = await createNode({ server, anonymous: ['room:*'] });
 * server.listen(3000);
 *
 * await node.publish('room:1', { text: 'Hello' });
 * ```
 */
export async function createNode(options: CreateNodeOptions = {}): Promise<Node> {
  return createNodeWhen(options);
}

const SHARED_START_WAIT_MS = 3_000;

interface Sharing extends Pick<Starter, 'onWorker'> {
  /** Until its promise resolves, the node touches no file, port or signal. */
  mayStart(node: Node): Promise<void>;
}

/** Like `createNode`, with a start that can be put off, and that is awaited only briefly. @internal */
export async function createNodeWhen(options: CreateNodeOptions, sharing?: Sharing): Promise<Node> {
  try {
    return await startNode(options, sharing);
  } catch (error) {
    addOptionNames(error);
    throw error;
  }
}

function addOptionNames(error: unknown): void {
  if (error instanceof OptionError) error.message += optionNamesFor(error.message);
}

async function startNode(all: CreateNodeOptions, sharing?: Sharing): Promise<Node> {
  const { handleSignals = all.server !== undefined, ...options } = all;
  if (typeof handleSignals !== 'boolean')
    throw new OptionError('handleSignals', 'handleSignals: must be true or false');
  const {
    env,
    server,
    path = DEFAULT_PATH,
    use,
    authenticate,
    authorize,
    subscriptions,
    onPublish,
    ...explicit
  } = options;
  const { given, warnings } = env ? await addEnvironment(explicit, process.env) : { given: explicit, warnings: [] };
  // plain JavaScript may pass `null`, or the `false` of `isProduction && authenticate`
  const hasLogin = Boolean(authenticate);
  const isMounted = server !== undefined;
  const complete = isMounted
    ? mountedOptions(given, checkPath(path), server)
    : completeOptions(given, 'app', CREATE_NODE_ONLY_OPTIONS);
  const environment = env ? withRepairedNames(process.env) : {};
  const open = isOpen(complete, 'app', hasLogin);
  checkNoneLost(complete, { given: { ...options, ...given }, environment, isOpen: open });
  // a node in an app's server follows the rules for cookies, such as those for origins, even before the app has a login
  const canIdentify = !isMounted || open || usesTokens(complete) || complete.authUrl !== '';
  const identify = authenticate || (canIdentify ? undefined : () => null);
  checkHooks(options, complete);
  const dataChoice = new DataChoice(given, server);
  // a build may load a shared node, which is therefore only checked when it starts
  if (sharing === undefined) dataChoice.checkStart();
  const embedding = {
    path,
    ...(server && { server }),
    ...(use && { use }),
    ...(identify && { authenticate: identify }),
    ...(authorize && { authorize }),
    ...(subscriptions && { subscriptions }),
    ...(onPublish && { onPublish }),
  };
  const relaysByDefault = isMounted && complete.relay && given.relay === undefined;
  const usesCookies = hasLogin || complete.authUrl !== '';
  let awaitsStart = false;
  let hasStarted = false;
  let shutDown!: ShutDown;
  const node = new Node(
    complete,
    (nodeOptions, identity, url, ports) =>
      new Core(coreOptions(nodeOptions, identity, url, { sharesPort: sharesPort(embedding), isEmbedded: true }), ports),
    embedding,
    {
      launcher: 'app',
      optionWarnings: warnings,
      dataChoice,
      hasDefaultMemory: given.historyMemory === undefined,
      // `nuxt dev` starts a new thread while the old one closes
      mayHavePredecessor: sharing !== undefined && !isMainThread,
      onWorker: sharing?.onWorker,
      awaitsStart: () => awaitsStart,
      onUnhandledFailure: (error) => {
        // a start that the app awaits rejects instead
        if (hasStarted ? error instanceof OptionError : !awaitsStart) exitWith(error);
      },
      failover: relaysByDefault ? { usesCookies } : undefined,
      takeShutDown: (taken) => {
        shutDown = taken;
      },
    },
  );
  const workMs = given.drainTimeoutMs === undefined ? TIMEOUTS.workAfterSignalMs : complete.drainTimeoutMs;
  let stopHandling: (() => void) | undefined;
  const start = (): Promise<void> => {
    if (handleSignals) stopHandling = shutDownOnSignals(node, shutDown, server, workMs);
    return node.start();
  };
  const started = sharing?.mayStart(node).then(start) ?? start();
  // a failure is handled below, and must not count as an unhandled rejection until then
  started.then(
    () => (hasStarted = true),
    () => stopHandling?.(),
  );
  awaitsStart = server === undefined || (await listensSoon(server));
  // the app's own start may depend on this call, and the rest of the cluster on that
  if (awaitsStart && sharing !== undefined)
    awaitsStart = await Promise.race([
      started.then(() => true),
      setTimeout(SHARED_START_WAIT_MS, false, { ref: false }),
    ]);
  if (awaitsStart) {
    await started;
  } else {
    started.catch(async (error: Error) => {
      // a node that has stopped has emitted the event itself
      if (node.state === 'left') return;
      addOptionNames(error);
      // the app needs a moment to add its listener
      await setImmediate();
      if (!node.emit('failed', error)) exitWith(error);
    });
  }
  return node;
}

/** Throwing would not do, because Angular, Next.js and many error trackers only log what the app has not caught. */
function exitWith(error: Error): never {
  console.error('halod: the node cannot start:', error);
  process.exit(1);
}

function checkHooks(hooks: CreateNodeOptions, { publishUrl }: NodeOptions): void {
  for (const name of HOOKS) {
    const advice = name === 'use' ? '; for several, pass express().use(first, second)' : '';
    if (hooks[name] && typeof hooks[name] !== 'function')
      throw new OptionError(name, `${name}: must be a function${advice}`);
  }
  if (hooks.onPublish && publishUrl !== '')
    throw new OptionError('publishUrl', 'publishUrl: cannot be set together with onPublish; use one of them');
}

/** Clients use the app's own address, which may be a load balancer. So they are not redirected, unless `advertise` is set. */
function mountedOptions(given: GivenOptions, path: string, server: AppServer): NodeOptions {
  if (typeof server.address !== 'function')
    throw new OptionError(
      'server',
      'server: must be an http.Server, such as the result of app.listen(), not the app itself',
    );
  const superfluous = OPTIONS_DECIDED_BY_SERVER.find((key) => given[key] !== undefined);
  if (superfluous !== undefined)
    throw new OptionError(superfluous, `${superfluous}: cannot be set together with server, which decides it`);
  const defaults = { console: false, relay: given.advertise === undefined };
  const complete = completeOptions({ ...defaults, ...given }, 'app', CREATE_NODE_ONLY_OPTIONS);
  checkSeeds(complete);
  if (sharesPort({ server })) checkPm2(complete, process.env);
  return { ...complete, seeds: complete.seeds.map((seed) => seedUrl(seed, path, hasTls(server))) };
}
