/** A hosting platform. It starts new nodes on unused hosts, and stops the old ones in the moment in which the new ones are ready. */
import type { DeliveryNodeProgram } from '../delivery/node-program.js';
import type { World } from '../world.js';
import { NodeApi } from './node-api.js';
import { type AnyDeploy, type Canary, type Deploy, type FailedDeploy, type SplitDeploy, STALLS } from './steps.js';

/** Both lead to the nodes that are in service. */
export const SERVICE_URLS = { name: 'http://service:7400', balancer: 'http://balancer:7400' } as const;

/** For how long a slow node runs between its stalls. */
const BETWEEN_STALLS_MS = 50;
const WITH_NOTICE = { noticeMs: 10_000, isSilent: true } as const;

interface PlatformPorts {
  /** Called whenever nodes are stopped. Returns a function to call once they have ended. */
  onStop(count: number, noticeMs: number): () => void;
  /** Called instead of `onStop` if the nodes end without closing their connections. */
  onVanish(count: number): () => void;
  /** Cuts these nodes off from the others. Returns a function that says whether all have met again. */
  cutOff(hosts: readonly number[], forMs: number): () => boolean;
}

/** Yields the conditions for which it waits. */
type Procedure = Generator<() => boolean, void>;

export class HostingPlatform {
  readonly #world: World;
  readonly #inService: number[];
  readonly #ports: PlatformPorts;
  readonly #labels = new Map<number, string>();
  #nextHost: number;
  #requested = 0;
  #finished = 0;

  /** The platform keeps `inService` up to date. The hosts from `firstSpareHost` on are unused. */
  constructor(world: World, inService: number[], firstSpareHost: number, ports: PlatformPorts) {
    this.#ports = ports;
    this.#world = world;
    this.#inService = inService;
    this.#nextHost = firstSpareHost;
    for (const kind of ['name', 'balancer'] as const) world.routes.set(SERVICE_URLS[kind], { kind, hosts: inService });
  }

  /** Undefined for the hosts that the platform has not started. */
  deploymentOf(host: number): string | undefined {
    return this.#labels.get(host);
  }

  deploy(deploy: AnyDeploy, onDone: () => void): void {
    const procedure = this.#perform(deploy);
    const resume = (isDue: () => boolean): void => {
      if (!isDue()) return this.#world.at(this.#world.now + 2, () => resume(isDue));
      const step = procedure.next();
      if (step.done) onDone();
      else resume(step.value);
    };
    const turn = this.#requested++;
    resume(() => this.#finished === turn);
  }

  *#perform(deploy: AnyDeploy): Procedure {
    if (deploy.how === 'failed') yield* this.#fail(deploy);
    else if (deploy.how === 'canary') yield* this.#runCanary(deploy);
    else if (deploy.how === 'split') yield* this.#split(deploy);
    else yield* this.#replaceAll(deploy);
    this.#finished++;
  }

  *#replaceAll(deploy: Deploy): Procedure {
    const all = [...this.#inService];
    const label = this.#nextLabel;
    for (const old of deploy.how === 'rolling' ? all.map((host) => [host]) : [all]) {
      const fresh = this.#start(old.length, label);
      yield () => this.#areReady(fresh);
      if (deploy.stallMs !== undefined)
        yield* this.#keepStalling(fresh, deploy.stallMs, deploy.noticeMs === 0 ? old : []);
      if (deploy.how !== 'aborted') this.#inService.splice(this.#inService.indexOf(old[0]!), old.length, ...fresh);
      yield* this.#stop(deploy.how === 'aborted' ? fresh : old, deploy);
    }
  }

  *#fail({ count, lastsMs, ending }: FailedDeploy): Procedure {
    const fresh = this.#start(count, this.#nextLabel);
    yield lastsMs === undefined ? () => this.#areReady(fresh) : this.#after(lastsMs);
    const onEnded = ending === 'silence' ? this.#ports.onVanish(count) : this.#ports.onStop(count, 0);
    for (const host of fresh) this.#world.stop(host, ending);
    onEnded();
  }

  *#runCanary({ hasOwnLabel, stallMs }: Canary): Procedure {
    const fresh = this.#start(1, hasOwnLabel ? this.#nextLabel : this.#runningLabel);
    yield () => this.#areReady(fresh);
    yield* this.#keepStalling(fresh, stallMs);
    yield* this.#stop(fresh, WITH_NOTICE);
  }

  *#split({ count, forMs }: SplitDeploy): Procedure {
    const fresh = this.#start(count, this.#nextLabel);
    yield () => this.#areReady(fresh);
    this.#inService.push(...fresh);
    yield this.#ports.cutOff(fresh, forMs);
    this.#inService.splice(-count);
    yield* this.#stop(fresh, WITH_NOTICE);
  }

  get #runningLabel(): string {
    return this.deploymentOf(this.#inService[0]!) ?? '';
  }

  /** Two labels alternate, so every second deploy is a rollback, and a failed deploy has the label of the next one. */
  get #nextLabel(): string {
    return this.#runningLabel === 'green' ? 'blue' : 'green';
  }

  #start(count: number, label: string): number[] {
    const hosts = Array.from({ length: count }, () => this.#nextHost++);
    for (const host of hosts) {
      this.#labels.set(host, label);
      this.#world.start(host);
    }
    return hosts;
  }

  /**
   * Ends shortly before the last stall does. What the nodes `toBeKilled` send in that stall is lost, as if it had waited behind
   * full sockets.
   */
  *#keepStalling(hosts: readonly number[], stallMs: number, toBeKilled: readonly number[] = []): Procedure {
    const world = this.#world;
    for (let left = STALLS; left > 0; left--) {
      for (const host of hosts) world.stall(host, stallMs);
      if (left > 1) yield this.#after(stallMs + BETWEEN_STALLS_MS);
    }
    world.inject({ at: world.now, kind: 'cut', from: toBeKilled, to: hosts, forMs: stallMs });
    yield this.#after(stallMs - BETWEEN_STALLS_MS);
  }

  *#stop(hosts: readonly number[], { noticeMs, isSilent }: Pick<Deploy, 'noticeMs' | 'isSilent'>): Procedure {
    const world = this.#world;
    const onEnded = this.#ports.onStop(hosts.length, noticeMs);
    const isNoticeOver = this.#after(noticeMs);
    if (noticeMs > 0) for (const host of hosts) new NodeApi(world, host).call((core, now) => core.drain(now));
    yield () => isNoticeOver() || hosts.every((host) => this.#programOn(host) === undefined);
    for (const host of hosts) {
      world.stop(host, 'kill');
      if (isSilent) world.stop(host, 'silence');
    }
    onEnded();
  }

  #after(ms: number): () => boolean {
    const at = this.#world.now + ms;
    return () => this.#world.now >= at;
  }

  #areReady(hosts: readonly number[]): boolean {
    return hosts.every((host) => this.#programOn(host)!.core.state === 'serving');
  }

  #programOn(host: number): DeliveryNodeProgram | undefined {
    return this.#world.hosts[host]!.process?.program as DeliveryNodeProgram | undefined;
  }
}
