/**
 * Lets a row run code in an app's process. That process loads the same file of rows, so both number its tasks alike.
 * A task must therefore be created while its file loads.
 */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type Remote, startRemote } from '../harness/remote.js';

const tasks: ((...args: never[]) => unknown)[] = [];

/** The object in an app's process. */
export class TaskRunner {
  #state: unknown;

  /** Resolves with the app's URL. */
  async start(id: number, args: unknown[]): Promise<string> {
    const server = createServer().listen({ port: 0, host: '127.0.0.1', backlog: 4_096 });
    await once(server, 'listening');
    this.#state = await Reflect.apply(tasks[id]!, null, [server, ...args]);
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  run(id: number, args: unknown[]): unknown {
    return Reflect.apply(tasks[id]!, null, [this.#state, ...args]);
  }
}

export interface AppProcess<State> {
  readonly pid: number;
  readonly url: string;
  readonly runner: Remote<TaskRunner>;
  /** Only a type: what the tasks get in that process. */
  readonly state?: State;
}

/** Returns a function that starts an app. `open` runs in the app's process, and creates what its tasks get. */
export function appOf<State, Args extends unknown[]>(open: (server: Server, ...args: Args) => Promise<State>) {
  const id = tasks.push(open as never) - 1;
  return async (...args: Args): Promise<AppProcess<State>> => {
    const { pid, object: runner } = await startRemote<TaskRunner>(new URL('app.js', import.meta.url), undefined);
    return { pid, runner, url: await runner.start(id, args) };
  };
}

/** Returns a function that runs `work` in an app's process. */
export function task<State, Args extends unknown[], Result>(work: (state: State, ...args: Args) => Result) {
  const id = tasks.push(work as never) - 1;
  return (app: AppProcess<State>, ...args: Args) => app.runner.run(id, args) as Promise<Awaited<Result>>;
}
