/**
 * Runs each source while this node owns its channel `#source:NAME`. So a source needs no leader, and moves with its slot. This
 * folder is loaded only if a source is configured.
 */
import type { NodeOptions } from '../../../config/options.js';
import type { Source, SourceOptions } from '../../../config/source.js';
import { channelOfSource, Replaced, readStatus } from './checkpoints.js';
import { describeFailure } from './redaction.js';
import { type RunListener, type SourceContext, SourceRun } from './run.js';
import type { SourceList, SourceStatus } from './status.js';

const OWNER_CHECK_MS = 50;
/** The delay before the next run, so that two nodes that both consider themselves the owner have time to agree. */
const RESTART_DELAY_MS = 500;

export class Sources implements SourceList {
  readonly #supervisors: readonly Supervisor[];
  #timer: NodeJS.Timeout | undefined;

  /** `warn` leaves out repetitions with the same key. @throws OptionError if the client library of a source is missing */
  static async load(context: SourceContext, warn: (text: string, key: string) => void): Promise<Sources> {
    const supervise = async (options: SourceOptions): Promise<Supervisor> => {
      const listener: RunListener = {
        describe: (error) => describeFailure(error, options),
        warn: (text, kind) => warn(`source ${options.name}: ${text}`, `source ${options.name} ${kind}`),
      };
      return new Supervisor(context, await sourceOf(options, context.options, listener), listener);
    };
    return new Sources(await Promise.all(context.options.sources.map(supervise)));
  }

  private constructor(supervisors: readonly Supervisor[]) {
    this.#supervisors = supervisors;
  }

  /** Must be called whenever the node has a new core. */
  start(): void {
    void this.stop();
    this.#timer = setInterval(() => {
      for (const supervisor of this.#supervisors) supervisor.check();
    }, OWNER_CHECK_MS);
  }

  list(): Promise<SourceStatus[]> {
    return Promise.all(this.#supervisors.map((supervisor) => supervisor.status()));
  }

  listLocal(): SourceStatus[] {
    return this.#supervisors.flatMap(({ localStatus }) => localStatus ?? []);
  }

  /** Stops at once. Resolves when the queues have the last positions, which takes a few seconds at most. */
  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(this.#supervisors.map((supervisor) => supervisor.stop()));
  }
}

async function sourceOf(options: SourceOptions, nodeOptions: NodeOptions, listener: RunListener): Promise<Source> {
  const { name, channel } = options;
  const isAppsOwnSource = 'read' in options;
  if (isAppsOwnSource) return { name, channel, read: (position, signal) => options.read(position, signal) };
  const { loadConnector } = await import('../../../connectors/load.js');
  return { name, channel, ...(await loadConnector(options, nodeOptions, (text) => listener.warn(text, text))) };
}

/** Starts and stops the runs of one source. */
class Supervisor {
  readonly #context: SourceContext;
  readonly #source: Source;
  readonly #listener: RunListener;
  /** The current run or, until the next begins, the one that has failed. */
  #run: SourceRun | null = null;
  #failure: string | null = null;
  #restartAt = 0;
  /** Resolves once the last run that was stopped has saved its position. */
  #stopping = Promise.resolve();

  constructor(context: SourceContext, source: Source, listener: RunListener) {
    this.#context = context;
    this.#source = source;
    this.#listener = listener;
  }

  /** Undefined if another node runs the source. */
  get localStatus(): SourceStatus | undefined {
    const status = this.#run?.status;
    const isFailing = this.#failure !== null && (this.#run?.isStopped || status?.state === 'starting');
    return status && isFailing ? { ...status, state: 'waiting', lag: null, error: this.#failure } : status;
  }

  async status(): Promise<SourceStatus> {
    const { name } = this.#source;
    const node = this.#ownerId;
    const unknown = { name, node, state: 'starting', lag: null, error: null, skipped: 0, losses: 0 } as const;
    try {
      const { localStatus } = this;
      if (localStatus !== undefined) return localStatus;
      const stored = await readStatus(this.#context, name);
      // a former owner may have stored the status, or an earlier process of this node
      const isCurrent = stored?.node === node && node !== this.#context.core.id;
      return isCurrent ? stored : { ...unknown, ...stored, node, state: 'starting', lag: null };
    } catch (error) {
      return { ...unknown, state: 'waiting', error: this.#listener.describe(error) };
    }
  }

  check(): void {
    const { state, id, channels } = this.#context.core;
    if ((state !== 'serving' && state !== 'draining') || this.#ownerId !== id) return void this.stop();
    const isDue = this.#run === null || (this.#run.isStopped && this.#context.now() >= this.#restartAt);
    if (isDue && channels.isReadable(channelOfSource(this.#source.name))) this.#start();
  }

  stop(): Promise<void> {
    this.#stopping = this.#run?.stop() ?? this.#stopping;
    this.#run = null;
    this.#failure = null;
    return this.#stopping;
  }

  get #ownerId(): string {
    return this.#context.core.locate(channelOfSource(this.#source.name)).owner.id;
  }

  #start(): void {
    const run = new SourceRun(this.#context, this.#source, this.#listener);
    this.#run = run;
    run.run().catch((error: unknown) => {
      if (run.isStopped) return;
      void run.stop();
      this.#restartAt = this.#context.now() + RESTART_DELAY_MS;
      this.#failure = error instanceof Replaced ? null : this.#listener.describe(error);
      if (this.#failure !== null) this.#listener.warn(`${this.#failure}; trying again`, 'run');
    });
  }
}
