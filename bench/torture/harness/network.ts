/**
 * The network of a run. Each node has its own place in it, like a machine. Clients have places too, or are outside, where they
 * can reach every node.
 */

export interface Place {
  readonly name: string;
  /** Goes before the command of a process that runs here, such as `ip netns exec`. */
  readonly prefix: readonly string[];
  /** Options of `halod start` that make a node listen here. */
  readonly options: readonly string[];
}

export interface TortureNetwork {
  /** If false, `cut` throws. */
  readonly canCut: boolean;
  /** The address at which all places reach this process. */
  readonly outsideHost: string;
  addNodePlace(name: string): Place;
  /** A place for clients: nothing listens there. */
  addPlace(name: string): Place;
  /** From now on nothing from `from` arrives at `to`; the opposite direction still works. */
  cut(from: Place, to: Place): void;
  /** Ends all cuts. */
  heal(): void;
  close(): void;
}

/** A place for a node on 127.0.0.1, at a port that the system chooses. */
export function loopbackPlace(name: string): Place {
  // `--insecure`, because a node may restart on its port, or be of another release
  return { name, prefix: [], options: ['--host', '127.0.0.1', '--port', '0', '--insecure'] };
}

/** All processes use 127.0.0.1, so nothing can be cut off. */
export class LoopbackNetwork implements TortureNetwork {
  readonly canCut = false;
  readonly outsideHost = '127.0.0.1';

  readonly addNodePlace = loopbackPlace;

  addPlace(name: string): Place {
    return { name, prefix: [], options: [] };
  }

  cut(): void {
    throw new Error('cutting nodes off from each other needs network namespaces, and these need root');
  }

  heal(): void {}

  close(): void {}
}
