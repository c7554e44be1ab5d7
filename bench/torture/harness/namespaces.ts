/**
 * A network of Linux namespaces, one for each node or group of clients. A bridge connects them and the machine itself. A cut is a
 * routing rule at the receiver that drops packets from the sender's address. All this needs root. The names of namespaces contain
 * the process id of the run, so that the next run can remove those of a killed run.
 */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { LoopbackNetwork, type Place, type TortureNetwork } from './network.js';

const PREFIX = 'halodtest';
const NODE_PORT = 7400;
const PLACES_MAX = 200;
/** Priority of the rules that drop packets, among a namespace's routing rules. */
const CUT_PRIORITY = '50';

interface NamespacePlace extends Place {
  readonly namespace: string;
  readonly address: string;
}

function ip(...args: readonly string[]): string {
  return execFileSync('ip', args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] });
}

/** A network that can be partitioned, if this process may create one, else loopback. */
export function bestNetwork(): TortureNetwork {
  return namespacesWork() ? new NamespaceNetwork() : new LoopbackNetwork();
}

export function namespacesWork(): boolean {
  if (process.getuid?.() !== 0) return false;
  const name = `${PREFIX}${process.pid}probe`;
  try {
    ip('netns', 'add', name);
    ip('-n', name, 'link', 'set', 'lo', 'up');
    return true;
  } catch {
    return false;
  } finally {
    try {
      ip('netns', 'del', name);
    } catch {
      // it was not created
    }
  }
}

/** Removes the namespaces of earlier runs whose process has ended. */
function removeStale(): void {
  for (const line of ip('netns', 'list').split('\n')) {
    const pid = new RegExp(`^${PREFIX}(\\d+)x`).exec(line)?.[1];
    if (pid !== undefined && !existsSync(`/proc/${pid}`)) ip('netns', 'del', line.split(' ')[0]!);
  }
}

/** Gives the networks of one process different names, because tests run in parallel. */
let networksMade = 0;

export class NamespaceNetwork implements TortureNetwork {
  readonly canCut = true;
  readonly outsideHost: string;
  readonly #id = `${process.pid}x${networksMade++}`;
  /** The namespace of the bridge. */
  readonly #hub = `${PREFIX}${this.#id}hub`;
  /** The first three numbers of all addresses. */
  readonly #subnet: string;
  readonly #places: NamespacePlace[] = [];
  readonly #cuts: { readonly receiver: NamespacePlace; readonly senderAddress: string }[] = [];
  readonly #onExit = () => this.#remove();

  constructor() {
    removeStale();
    this.#subnet = freeSubnet();
    this.outsideHost = `${this.#subnet}.254`;
    ip('netns', 'add', this.#hub);
    process.on('exit', this.#onExit);
    ip('-n', this.#hub, 'link', 'add', 'bridge0', 'type', 'bridge');
    ip('-n', this.#hub, 'link', 'set', 'bridge0', 'up');
    // Interface names have at most 15 characters.
    const machineInterface = `hd${this.#id}`.slice(0, 15);
    ip('link', 'add', machineInterface, 'type', 'veth', 'peer', 'name', 'machine', 'netns', this.#hub);
    ip('-n', this.#hub, 'link', 'set', 'machine', 'master', 'bridge0', 'up');
    ip('addr', 'add', `${this.outsideHost}/24`, 'dev', machineInterface);
    ip('link', 'set', machineInterface, 'up');
  }

  addNodePlace(name: string): Place {
    const place = this.addPlace(name);
    const url = `http://${place.address}:${NODE_PORT}`;
    return { ...place, options: ['--host', '0.0.0.0', '--port', `${NODE_PORT}`, '--advertise', url, '--insecure'] };
  }

  cut(from: Place, to: Place): void {
    const receiver = to as NamespacePlace;
    const { address: senderAddress } = from as NamespacePlace;
    if (this.#cuts.some((cut) => cut.receiver.namespace === receiver.namespace && cut.senderAddress === senderAddress))
      return;
    ip('-n', receiver.namespace, 'rule', 'add', 'pref', CUT_PRIORITY, 'from', senderAddress, 'blackhole');
    this.#cuts.push({ receiver, senderAddress });
  }

  heal(): void {
    for (const { receiver, senderAddress } of this.#cuts.splice(0))
      ip('-n', receiver.namespace, 'rule', 'del', 'pref', CUT_PRIORITY, 'from', senderAddress, 'blackhole');
  }

  close(): void {
    process.off('exit', this.#onExit);
    this.#remove();
  }

  addPlace(name: string): NamespacePlace {
    const number = this.#places.length + 1;
    if (number > PLACES_MAX) throw new Error(`a network has at most ${PLACES_MAX} places`);
    const namespace = `${PREFIX}${this.#id}n${number}`;
    const address = `${this.#subnet}.${number}`;
    const bridgePort = `port${number}`;
    ip('netns', 'add', namespace);
    const place: NamespacePlace = { name, namespace, address, prefix: ['ip', 'netns', 'exec', namespace], options: [] };
    this.#places.push(place);
    ip('-n', this.#hub, 'link', 'add', bridgePort, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', namespace);
    ip('-n', this.#hub, 'link', 'set', bridgePort, 'master', 'bridge0', 'up');
    ip('-n', namespace, 'addr', 'add', `${address}/24`, 'dev', 'eth0');
    ip('-n', namespace, 'link', 'set', 'lo', 'up');
    ip('-n', namespace, 'link', 'set', 'eth0', 'up');
    // By default, the first rule accepts all packets to local addresses. Move it behind the cuts, so that they have an effect.
    ip('-n', namespace, 'rule', 'add', 'pref', '100', 'lookup', 'local');
    ip('-n', namespace, 'rule', 'del', 'pref', '0');
    return place;
  }

  /** Deletes the namespaces, and with them all interfaces, even that of the machine, because its other end is in the hub. */
  #remove(): void {
    for (const namespace of [...this.#places.map((place) => place.namespace), this.#hub]) {
      try {
        ip('netns', 'del', namespace);
      } catch {
        // Already gone.
      }
    }
  }
}

/** Returns the first three numbers of an unused /24 network in 10.213.0.0/16. Parallel runs try different ones first. */
function freeSubnet(): string {
  const used = ip('-4', 'addr', 'show');
  for (let i = 0; i < 250; i++) {
    const subnet = `10.213.${(process.pid + networksMade + i) % 250}`;
    if (!used.includes(`${subnet}.`)) return subnet;
  }
  throw new Error('no free network below 10.213.0.0/16');
}
