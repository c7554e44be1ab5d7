/** What `halod start` does on SIGHUP. Secrets, the key set and certificates are read separately, so a fault in one blocks no other. */

import { isDeepStrictEqual } from 'node:util';
import { readChannelPatterns } from '../../config/channel-rules.js';
import { type NodeOptions, OPTIONS } from '../../config/options.js';
import type { Reloadable } from '../../node/lifecycle/starter.js';

export interface ReloadPorts {
  /** Reads the config file and the files of secrets again. */
  readOptions(): Promise<NodeOptions>;
  warn(text: string): void;
}

/** `running`: the node's current options. Resolves with the names of the changed options, or null if any part failed. */
export async function reload(node: Reloadable, running: NodeOptions, ports: ReloadPorts): Promise<string[] | null> {
  const parts = {
    secrets: async () => replaceSecrets(node, running, await ports.readOptions(), ports),
    'key set': async () => ((await node.reloadKeySet()) ? ['token-jwks'] : []),
    'TLS certificate': async () => ((await node.reloadCertificate()) ? ['tls-cert'] : []),
  };
  const changed: string[] = [];
  let hasFailed = false;
  for (const [what, read] of Object.entries(parts)) {
    try {
      changed.push(...(await read()));
    } catch (error) {
      hasFailed = true;
      ports.warn(`could not reload the ${what}, so the node keeps what it has: ${(error as Error).message}`);
    }
  }
  return hasFailed ? null : changed;
}

function replaceSecrets(node: Reloadable, running: NodeOptions, fresh: NodeOptions, ports: ReloadPorts): string[] {
  // rules are compared as a parsed list, because neither their order nor their spelling matters
  const [before, after] = [running, fresh].map((each) => ({ ...each, channels: readChannelPatterns(each.channels) }));
  const changed = OPTIONS.filter(({ key }) => !isDeepStrictEqual(before![key], after![key]));
  const secrets = changed.filter(({ kind }) => kind.type === 'secrets');
  // whether a node has a secret at all decides who may connect, and how links are encrypted
  const isOff = (secrets: unknown): boolean => isDeepStrictEqual(secrets, []);
  const switched = secrets.find(({ key }) => isOff(running[key]) || isOff(fresh[key]));
  if (switched !== undefined) throw new Error(`--${switched.name} can only be turned on or off with a restart`);
  const others = changed.filter((spec) => !secrets.includes(spec)).map(({ name }) => `--${name}`);
  if (others.length > 0) ports.warn(`a reload does not change ${others.join(', ')}; that needs a restart`);
  if (secrets.length > 0) node.replaceSecrets(fresh);
  return secrets.map(({ name }) => name);
}
