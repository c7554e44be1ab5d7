/** One node for each path in a process, however often a framework loads the module that asks for it. */
import { isBlank, PROTECTIONS } from '../config/lost-settings.js';
import { OptionError } from '../config/options.js';
import { addEnvironment } from '../config/resolve.js';
import type { Consumer } from '../reader/consumer.js';
import { StandInServer } from './app/stand-in-server.js';
import { type CreateNodeOptions, createNodeWhen } from './create-node.js';
import { DEFAULT_PATH } from './entrances/server/embedding.js';
import { hasNode } from './entrances/server/server-mount.js';
import type { Node } from './node.js';
import { ReloadableOptions } from './reloadable-options.js';

/** The options of `sharedNode`: those of `createNode`, without `server`. */
export interface SharedNodeOptions extends Omit<CreateNodeOptions, 'server' | 'port'> {
  /** If the process has several HTTP servers, the port of the one to use. Default: all of them. */
  readonly port?: number;
  /** As for `createNode`. Default: `true`. */
  readonly handleSignals?: boolean;
}

interface Shared {
  readonly node: Promise<Node>;
  readonly options: ReloadableOptions;
}

/** Where the process keeps its nodes by path. The symbol is global, because each bundle has a copy of this module. */
const NODES = Symbol.for('halod.sharedNodes');

/**
 * Gives your process one node, on the HTTP server that your framework has started or will start. Every call with the
 * same `path` returns the same node, also after a hot reload and from another bundle. Unless `NODE_ENV` is `production`,
 * the node switches to the hooks and schemas of the latest call. If a call adds a hook or an option that keeps clients
 * out, the node refuses all clients until the process restarts. If `NODE_ENV` is `development`, `consume` closes the
 * earlier worker of its group.
 *
 * If a server listens already, the promise waits up to 3 s for the node to serve. Otherwise it resolves at once, and the
 * node starts with the server, so a build starts no node. A start that fails later emits `failed`, or ends the process if
 * that has no listener.
 * @throws OptionError if an option is not valid, or would keep clients out but comes after a call without options
 * @example
 * ```ts
 * import { sharedNode } from 'halod';
 *
 * export const halod = await sharedNode({ env: true, authorize: (who, action) => action === 'subscribe' });
 * ```
 */
export async function sharedNode({ path = DEFAULT_PATH, ...options }: SharedNodeOptions = {}): Promise<Node> {
  if ('server' in options)
    throw new OptionError('server', 'server: sharedNode finds the server itself; to give it one, use createNode');
  const marked = process as { [NODES]?: Map<string, Shared> };
  marked[NODES] ??= new Map();
  const nodes = marked[NODES];
  const shared = nodes.get(path);
  if (shared !== undefined) return reuse(shared, options);
  const reloadable = new ReloadableOptions(options);
  const node = start(path, reloadable.forNode, () => {
    if (nodes.get(path)?.options === reloadable) nodes.delete(path);
  });
  nodes.set(path, { node, options: reloadable });
  return node;
}

function hasOptions({ options }: Shared): boolean {
  return Object.keys(options.forNode).length > 0;
}

async function reuse(shared: Shared, options: SharedNodeOptions): Promise<Node> {
  if (Object.keys(options).length === 0) return shared.node;
  // in production a second call comes from another bundle, whose hooks would not share the variables of the first
  if (process.env['NODE_ENV'] !== 'production') shared.options.reload(options);
  const node = await shared.node;
  const changed = shared.options.needingRestart(options).map((name) => `\`${name}\``);
  if (changed.length === 0) return node;
  const problem = `sharedNode cannot apply the change of ${changed.join(', ')} to its running node`;
  if (isBuild() || !(await addsProtection(options, shared.options.forNode))) {
    warn(node, `${problem}; restart the process`);
    return node;
  }
  node.refuseClients();
  const effect = `${problem}, which therefore refuses all clients`;
  if (!hasOptions(shared))
    throw new OptionError('path', `${effect}; an earlier call had no options, so import the node from one module`);
  warn(node, `${effect}; restart the process, and give every call the same options`);
  return node;
}

async function addsProtection(later: SharedNodeOptions, first: SharedNodeOptions): Promise<boolean> {
  const [wanted, present] = await Promise.all([protectionsOf(later), protectionsOf(first)]);
  return wanted.some((name) => !present.includes(name));
}

/** The names of the hooks, schemas and options that keep clients or their messages out. */
async function protectionsOf(options: SharedNodeOptions): Promise<string[]> {
  const all: SharedNodeOptions = options.env ? (await addEnvironment(options, process.env)).given : options;
  return [
    ...PROTECTIONS.filter((name) => name !== 'channels' && name !== 'apiKey' && all[name] && !isBlank(all[name])),
    ...Object.entries(options.channels ?? {}).flatMap(([pattern, rule]) => (rule?.schema ? `schema ${pattern}` : [])),
    ...(all.anonymous === true ? [] : ['visitors limited']),
    ...(all.anonymous ? [] : ['visitors refused']),
  ];
}

/** `forget` is called when the path is free for a new node. */
function start(path: string, { port, ...options }: CreateNodeOptions, forget: () => void): Promise<Node> {
  if (port !== undefined && !(Number.isInteger(port) && Number(port) > 0))
    throw new OptionError('port', 'port: must be the number of the port on which your server listens');
  const server = new StandInServer(path, port as number | undefined);
  // the options are not checked, because a build usually lacks the secrets
  if (isBuild()) return createNodeWhen({ server, path }, { mayStart: () => new Promise(() => undefined) });
  const release = (): void => {
    server.release();
    forget();
  };
  const mayStart = (node: Node): Promise<void> => {
    node.once('closed', () => {
      // a node that has failed, or that an operator has drained, keeps its path and must not be replaced
      if (!hasNode(server, path)) release();
    });
    return server.watch(node.options, (text) => warn(node, text));
  };
  const created = createNodeWhen({ ...options, server, path }, { mayStart, onWorker: replacingWorkers() });
  created.catch(release);
  return created;
}

/**
 * After an edit, a development server runs `consume` again, and the earlier worker would keep running the old code.
 * `sharedNode` cannot detect this itself, because a framework may reload the worker's module without the node's, or vice versa.
 */
function replacingWorkers(): (group: string, worker: Consumer) => void {
  const latest = new Map<string, Consumer>();
  return (group, worker) => {
    if (process.env['NODE_ENV'] !== 'development') return;
    void latest.get(group)?.close();
    latest.set(group, worker);
  };
}

/** Next.js and SvelteKit run the app's modules while they build. In other builds, the node finds no server to start with. */
function isBuild(): boolean {
  const { env } = process;
  return env['NEXT_PHASE'] === 'phase-production-build' || env['SVELTEKIT_FORK'] === 'true';
}

function warn(node: Node, text: string): void {
  if (!node.emit('warning', text, false)) process.emitWarning(text, 'HalodWarning');
}
