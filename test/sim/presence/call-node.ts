/** Lets the parts of a presence run that are not programs of the world call the core of a node. */
import type { DeliveryNodeProgram } from '../delivery/node-program.js';
import type { World } from '../world.js';

/** Runs `act` as a turn of this program after the delay, unless the program has ended by then. */
export function callNode(
  world: World,
  host: number,
  program: DeliveryNodeProgram,
  afterMs: number,
  act: (now: number) => void,
): void {
  world.at(world.now + afterMs, () => {
    const { process } = world.hosts[host]!;
    if (process?.program !== program) return;
    world.deliver(process, () => {
      const now = world.now + process.clockOffset;
      act(now);
      program.core.flush(now);
    });
  });
}
