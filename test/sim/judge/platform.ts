/** A hosting platform. It starts new nodes on unused hosts, and stops the old ones in the moment in which the new ones are ready. */
import type { DeliveryNodeProgram } from '../delivery/node-program.js';
import type { World } from '../world.js';
import { NodeApi } from './node-api.js';
import type { Deploy } from './steps.js';

/** Both lead to the nodes that are in service. */
export const SERVICE_URLS = { name: 'http://service:7400', balancer: 'http://balancer:7400' } as const;

/** Yields the conditions for which it waits. */
type Procedure = Generator<() => boolean, void>;

export class HostingPlatform {
  readonly #world: World;
  readonly #inService: number[];
  readonly #labels = new Map<number, string>();
  #nextHost: number;
  #requested = 0;
  #finished = 0;

  /** The platform keeps `inService` up to date. The hosts from `firstSpareHost` on are unused. */
  constructor(world: World, inService: number[], firstSpareHost: number) {
    this.#world = world;
    this.#inService = inService;
    this.#nextHost = firstSpareHost;
    for (const kind of ['name', 'balancer'] as const) world.routes.set(SERVICE_URLS[kind], { kind, hosts: inService });
  }

  /** Undefined for the hosts that the platform has not started. */
  deploymentOf(host: number): string | undefined {
    return this.#labels.get(host);
  }

  /** `onStop` is called whenever nodes are asked to stop, and returns a function to call once they have ended. */
  deploy(deploy: Deploy, onStop: (count: number) => () => void, onDone: () => void): void {
    const procedure = this.#replaceAll(deploy, onStop);
    const resume = (isDue: () => boolean): void => {
      if (!isDue()) return this.#world.at(this.#world.now + 2, () => resume(isDue));
      const step = procedure.next();
      if (step.done) onDone();
      else resume(step.value);
    };
    const turn = this.#requested++;
    resume(() => this.#finished === turn);
  }

  *#replaceAll(deploy: Deploy, onStop: (count: number) => () => void): Procedure {
    const all = [...this.#inService];
    // two labels alternate, so every second deploy is a rollback
    const label = this.deploymentOf(all[0]!) === 'green' ? 'blue' : 'green';
    for (const old of deploy.how === 'rolling' ? all.map((host) => [host]) : [all]) {
      const fresh = old.map(() => this.#nextHost++);
      for (const host of fresh) {
        this.#labels.set(host, label);
        this.#world.start(host);
      }
      yield () => fresh.every((host) => this.#programOn(host)!.core.state === 'serving');
      if (deploy.how !== 'aborted') this.#inService.splice(this.#inService.indexOf(old[0]!), old.length, ...fresh);
      const onEnded = onStop(old.length);
      yield* this.#stop(deploy.how === 'aborted' ? fresh : old, deploy);
      onEnded();
    }
    this.#finished++;
  }

  *#stop(hosts: readonly number[], { noticeMs, isSilent }: Deploy): Procedure {
    const world = this.#world;
    const killAt = world.now + noticeMs;
    if (noticeMs > 0) for (const host of hosts) new NodeApi(world, host).call((core, now) => core.drain(now));
    yield () => world.now >= killAt || hosts.every((host) => this.#programOn(host) === undefined);
    for (const host of hosts) {
      world.stop(host, 'kill');
      if (isSilent) world.stop(host, 'silence');
    }
  }

  #programOn(host: number): DeliveryNodeProgram | undefined {
    return this.#world.hosts[host]!.process?.program as DeliveryNodeProgram | undefined;
  }
}
