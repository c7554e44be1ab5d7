/** A worker with plain HTTP that crashes now and then. One that renews its leases also has long jobs, and loses answers. */
import type { SeededRandom } from '../world-random.js';
import { isFailing } from './failing-jobs.js';
import { NEVER, type UserHistory, type WorkerLease } from './history.js';
import { type GroupPlan, type HttpApp, type ManyPorts, type SeenBatch, WAIT_MS } from './http-app.js';
import { gapOf, record } from './seen-items.js';

/** The lease of a worker that does not renew, and the default of `consume`. */
export const LEASE_MS = { fixed: 4_000, renewed: 8_000 } as const;
const RENEW_MS = 2_000;
const LONG_JOB_MS = 18_000;
const RESTART_MS = 200;

export interface WorkerSetup {
  readonly name: string;
  readonly ports: ManyPorts;
  readonly random: SeededRandom;
  readonly plan: GroupPlan;
  readonly history: Pick<UserHistory, 'jobs' | 'failedAttempts' | 'droppedJobs'>;
  readonly renews: boolean;
  /** The worker no longer crashes, and ends its long job. */
  isCalm(): boolean;
}

export class HttpWorker {
  readonly #app: HttpApp;
  readonly #setup: WorkerSetup;
  readonly #leaseMs: number;

  constructor(app: HttpApp, setup: WorkerSetup) {
    this.#app = app;
    this.#setup = setup;
    this.#leaseMs = LEASE_MS[setup.renews ? 'renewed' : 'fixed'];
  }

  /** As in `consume`, an id stays until it has brought a batch. */
  work(id = this.#setup.random.name(12)): void {
    const { ports, random, renews } = this.#setup;
    const terms = renews ? { id, leaseMs: this.#leaseMs } : undefined;
    const onBatch = (batch: SeenBatch | 'not-found', askedAt: number, node: string | undefined): void => {
      if (batch === 'not-found') this.#createAgain(id);
      else if (batch.items.length === 0) this.work(id);
      else if (renews && this.#happens(0.05)) {
        // the answer is lost on its way
        this.#drop(batch, askedAt, node);
        this.#app.moveOn();
        this.work(id);
      } else if (this.#happens(0.02)) {
        this.#drop(batch, askedAt, node);
        for (const reading of this.#app.readings) reading.crashedAt?.push(ports.now());
        ports.after(RESTART_MS, () => this.work());
      } else this.#handle(batch, askedAt, node);
    };
    this.#app.ask((api, done) => api.next(random.pick([1, 3, 100]), terms, done), onBatch, WAIT_MS);
  }

  #drop({ items }: SeenBatch, from: number, node: string | undefined): void {
    const { history, ports } = this.#setup;
    for (const event of items.flatMap(({ events }) => events))
      if (event.type === 'message') history.droppedJobs.push({ text: event.text, node, from, to: ports.now() });
  }

  /** docs/workers.md: `consume` creates a group again that is gone, and reports the gap `reset`. */
  #createAgain(id: string): void {
    const { ports, plan } = this.#setup;
    const onCreated = (): void => {
      record(this.#app.readings, '', gapOf('', 'reset'), { at: ports.now() });
      this.work(id);
    };
    this.#app.ask<true>((api, done) => api.putGroup(plan, done), onCreated);
  }

  #handle(batch: SeenBatch, askedAt: number, givenBy: string | undefined): void {
    const { name, ports, plan, history, renews } = this.#setup;
    const from = ports.now();
    const lease: WorkerLease = { askedAt, givenBy, endsAt: askedAt + this.#leaseMs };
    for (const { channel, events } of batch.items)
      record(this.#app.readings, channel, events, { at: from, currentAt: askedAt, lease });
    const jobs = batch.items.filter(({ events }) => events[0]?.type !== 'gap');
    const failed = [...jobs.keys()].filter((i) => isFailing(jobs[i]!.channel));
    for (const i of failed)
      history.failedAttempts.push({
        channel: jobs[i]!.channel,
        at: from,
        lease,
        backoffMs: plan.backoffMs ?? 0,
      });
    const onAcknowledged = (_answer: true, _askedAt: number, finishedBy: string | undefined): void => {
      if (ports.now() < lease.endsAt) Object.assign(lease, { endsAt: NEVER, finishedAt: ports.now(), finishedBy });
      this.work();
    };
    const finish = (lostAt?: number): void => {
      // the acknowledgement of a lost lease is confirmed too, but finishes nothing
      lease.endsAt = Math.min(lease.endsAt, lostAt ?? NEVER);
      for (const channel of new Set(jobs.map((item) => item.channel)))
        history.jobs.push({ worker: name, channel, from, to: Math.min(ports.now(), lease.endsAt), lostAt });
      this.#app.ask<true>((api, done) => api.acknowledge(batch.receipt, done, failed), onAcknowledged);
    };
    if (!renews || !this.#happens(0.03)) return ports.after(this.#happens(0.3) ? 50 : 1, finish);
    const endPause = this.#app.beginPause();
    this.#renewUntil(from + LONG_JOB_MS, batch, lease, (lostAt) => {
      endPause();
      finish(lostAt);
    });
  }

  #renewUntil(doneAt: number, batch: SeenBatch, lease: WorkerLease, then: (lostAt?: number) => void): void {
    const { ports, isCalm } = this.#setup;
    const onAnswer = (answer: 'renewed' | 'lost', askedAt: number): void => {
      if (answer === 'lost') return then(ports.now());
      lease.endsAt = askedAt + this.#leaseMs;
      if (ports.now() >= doneAt || isCalm()) then();
      else this.#renewUntil(doneAt, batch, lease, then);
    };
    ports.after(RENEW_MS, () => this.#app.ask((api, done) => api.renew(batch, done), onAnswer));
  }

  #happens(chance: number): boolean {
    return !this.#setup.isCalm() && this.#setup.random.chance(chance);
  }
}
