/**
 * A simulated world of hosts under virtual time: programs run in processes on hosts, communicate over links, and suffer faults.
 * The same options always give the same run. The world does not look into messages. It checks nothing: checkers are separate.
 */

import { SimNetwork } from './network.js';
import { Conditions } from './network-conditions.js';
import type { NetworkOptions } from './network-options.js';
import { SimEvent } from './world-event.js';
import { describeFault, endOf, type Fault, type FaultKind, type Trigger } from './world-faults.js';
import { type Host, type ProgramFactory, type Route, SimProcess } from './world-hosts.js';
import { Queue } from './world-queue.js';
import { SeededRandom } from './world-random.js';
import { Trace } from './world-trace.js';

export interface WorldOptions {
  readonly seed: number;
  readonly hosts: number;
  readonly network: NetworkOptions;
  readonly program: ProgramFactory;
  readonly faults?: readonly Fault[];
  readonly triggers?: readonly Trigger[];
  readonly onTraceLine?: (line: string) => void;
}

/** Calls a function at the given time. */
class Call extends SimEvent {
  readonly #run: () => void;

  constructor(time: number, run: () => void) {
    super(time);
    this.#run = run;
  }

  run(): void {
    this.#run();
  }
}

/** Wakes a process at the given time, unless an earlier wake-up has replaced this one. */
class Wake extends SimEvent {
  readonly #process: SimProcess;
  readonly #wake: (process: SimProcess, at: number) => void;

  constructor(time: number, process: SimProcess, wake: (process: SimProcess, at: number) => void) {
    super(time);
    this.#process = process;
    this.#wake = wake;
  }

  run(): void {
    this.#wake(this.#process, this.time);
  }
}

/** The wall-clock time when a run begins. Any value would do. */
const EPOCH_MS = 1_700_000_000_000;

export class World {
  now = 0;
  /** The sum of all jumps of the clocks, which `now` does not include. */
  jumpedMs = 0;
  readonly hosts: Host[] = [];
  /** URLs that do not simply lead to one host. They may change during a run. */
  readonly routes = new Map<string, Route>();
  readonly network: SimNetwork;
  readonly conditions: Conditions;
  readonly trace: Trace;
  /** How often each kind of fault, and each trigger, took effect. */
  readonly faultCounts = new Map<FaultKind | `on-${string}`, number>();
  /** Every stall so far, caused by a fault or by a trigger. */
  readonly stalls: { readonly host: number; readonly at: number; readonly until: number }[] = [];
  readonly #options: WorldOptions;
  readonly #queue = new Queue<SimEvent>();
  readonly #random: SeededRandom;
  /** `#wake` as a function that all `Wake` events share. */
  readonly #wakeUp = (process: SimProcess, at: number) => this.#wake(process, at);
  #nextOrder = 0;
  /** How many messages or reported events each trigger has counted. */
  readonly #triggerCounts = new Map<Trigger, number>();

  constructor(options: WorldOptions) {
    this.#options = options;
    this.#random = new SeededRandom(options.seed, 1);
    this.trace = new Trace(options.onTraceLine);
    this.conditions = new Conditions(options.hosts);
    for (let index = 0; index < options.hosts; index++)
      this.hosts.push({
        index,
        url: `http://10.${index >> 16}.${(index >> 8) & 255}.${index & 255}:7400`,
        process: undefined,
        silent: false,
        disk: new Map(),
        // Wall clocks differ by up to 100 ms.
        skewMs: (index * 37) % 101,
        starts: 0,
      });
    this.network = new SimNetwork(this, options.network, new SeededRandom(options.seed, 2));
    for (const fault of options.faults ?? []) this.inject(fault);
    if (options.triggers) this.network.onSend = (host, type) => this.#runTriggers(host, type);
  }

  at(time: number, run: () => void): void {
    this.add(new Call(time, run));
  }

  add(event: SimEvent): void {
    event.order = this.#nextOrder++;
    this.#queue.push(event);
  }

  /** Runs until this time, or until `done` returns true. Returns the time reached. */
  run(until: number, done?: () => boolean): number {
    for (let next = this.#queue.peek(); next && next.time <= until; next = this.#queue.peek()) {
      this.#queue.pop();
      this.now = next.time;
      next.run();
      if (done?.()) return this.now;
    }
    this.now = until;
    return until;
  }

  start(index: number): void {
    const host = this.hosts[index] as Host;
    if (host.process) return;
    host.silent = false;
    host.starts += 1;
    const offset = Math.floor(this.#random.between(0, 1e6));
    // Each process has its own random stream, and each host has 64 of them. Streams below 1,000 are for the simulator.
    const ports = this.network.portsFor(host, new SeededRandom(this.#options.seed, 1_000 + index * 64 + host.starts));
    const process = new SimProcess(index, this.#options.program(ports), offset);
    host.process = process;
    this.network.attach(process);
    this.trace.add(
      this.now,
      'start',
      index,
      index,
      host.starts,
      process,
      (p) => `${p.program.id} generation ${p.program.generation}`,
    );
    this.call(process, () => process.program.start(this.now + offset));
  }

  /**
   * Ends the process of a host. `kill`: the last messages that it sent may be lost. `silence`: the host no longer answers, and
   * the links are not closed. Returns false if there was no process.
   */
  stop(index: number, how: 'exit' | 'kill' | 'silence'): boolean {
    const host = this.hosts[index] as Host;
    const { process } = host;
    if (how === 'silence') host.silent = true;
    if (!process) return false;
    process.alive = false;
    process.program.onStop?.();
    host.process = undefined;
    this.trace.add(this.now, 'stop', index, index, how === 'silence' ? 1 : 0);
    this.network.detach(process, how);
    return true;
  }

  /** Pauses the process of a host. Returns false if there is none. */
  stall(index: number, forMs: number): boolean {
    const { process } = this.hosts[index] as Host;
    if (!process) return false;
    const until = this.now + forMs;
    if (until <= process.stalledUntil) return true;
    process.stalledUntil = until;
    this.stalls.push({ host: index, at: this.now, until });
    this.trace.add(this.now, 'stall', index, index, Math.round(forMs));
    this.at(until, () => {
      if (!process.alive || process.stalledUntil !== until) return;
      process.stalledUntil = 0;
      // As in Node.js, timers that are due run first, and messages from sockets after them.
      if (process.program.nextWakeAt() <= this.now + process.clockOffset)
        this.call(process, () => process.program.tick(this.now + process.clockOffset));
      for (let i = 0; i < process.inbox.length && process.alive; i++) (process.inbox[i] as () => void)();
      process.inbox.length = 0;
      this.scheduleWake(process);
    });
    return true;
  }

  /** Puts all clocks forward, as if every process had been suspended for this long. */
  jump(ms: number): void {
    this.jumpedMs += ms;
    for (const { process } of this.hosts) {
      if (!process) continue;
      process.clockOffset += ms;
      if (process.stalledUntil <= this.now) this.#wake(process, process.wakeScheduledAt);
    }
  }

  wallClockOf(index: number): number {
    return EPOCH_MS + this.jumpedMs + this.now + (this.hosts[index] as Host).skewMs;
  }

  /** Calls the program of this process through `run`, then schedules its next wake-up. */
  call(process: SimProcess, run: () => void): void {
    run();
    this.scheduleWake(process);
  }

  /** Does the same as `call`, but only once the process is no longer stalled. Does nothing if it has ended. */
  deliver(process: SimProcess, run: () => void): void {
    if (!process.alive) return;
    if (process.stalledUntil > this.now) process.inbox.push(run);
    else this.call(process, run);
  }

  scheduleWake(process: SimProcess): void {
    if (!process.alive || process.stalledUntil > this.now) return;
    const at = Math.max(this.now, process.program.nextWakeAt() - process.clockOffset);
    if (at >= process.wakeScheduledAt || at === Number.POSITIVE_INFINITY) return;
    process.wakeScheduledAt = at;
    this.add(new Wake(at, process, this.#wakeUp));
  }

  disableTriggers(): void {
    this.network.onSend = undefined;
  }

  inject(fault: Fault): void {
    this.at(fault.at, () => this.#begin(fault));
  }

  countFault(kind: FaultKind | `on-${string}`): void {
    this.faultCounts.set(kind, (this.faultCounts.get(kind) ?? 0) + 1);
  }

  #wake(process: SimProcess, at: number): void {
    if (!process.alive || process.wakeScheduledAt !== at) return;
    process.wakeScheduledAt = Number.POSITIVE_INFINITY;
    if (process.stalledUntil > this.now) return;
    const localNow = this.now + process.clockOffset;
    // Because of rounding, `localNow` may be slightly before the time that the program asked for.
    const wakeAt = process.program.nextWakeAt();
    if (wakeAt <= localNow + 1e-6) process.program.tick(Math.max(localNow, wakeAt));
    this.scheduleWake(process);
  }

  #begin(fault: Fault): void {
    this.trace.add(this.now, 'fault', 0, 0, fault.kind.length, fault, describeFault);
    switch (fault.kind) {
      case 'kill':
        if (this.stop(fault.host, 'kill')) this.countFault('kill');
        return;
      case 'silence':
        if (this.stop(fault.host, 'silence')) this.countFault('silence');
        return;
      case 'restart': {
        const host = this.hosts[fault.host] as Host;
        if (host.process) this.stop(fault.host, 'exit');
        if (!fault.keepsDisk) host.disk = new Map();
        this.start(fault.host);
        this.countFault('restart');
        return;
      }
      case 'stall':
        if (this.stall(fault.host, fault.forMs)) this.countFault('stall');
        return;
      case 'break':
        if (this.network.break(fault.a, fault.b)) this.countFault('break');
        return;
      case 'skew':
        (this.hosts[fault.host] as Host).skewMs = fault.ms;
        this.countFault('skew');
        return;
      case 'command': {
        const { process } = this.hosts[fault.host] as Host;
        if (!process) return;
        this.countFault('command');
        this.deliver(process, () => process.program.onCommand?.(fault.command, this.now + process.clockOffset));
        return;
      }
      default:
        this.countFault(fault.kind);
        this.conditions.begin(fault);
        this.at(endOf(fault), () => this.conditions.end(fault));
    }
  }

  /** Called for each message that a host sends, and for each event that its program reports. */
  #runTriggers(host: number, type: string): void {
    for (const trigger of this.#options.triggers ?? []) {
      if (trigger.on !== type || this.now < (trigger.after ?? 0)) continue;
      const count = (this.#triggerCounts.get(trigger) ?? 0) + 1;
      this.#triggerCounts.set(trigger, count);
      if (trigger.nth !== count) continue;
      this.countFault(`on-${type}`);
      // Through an event, because the program must first return from sending the message.
      this.at(this.now, () => {
        if (trigger.do === 'stall') this.stall(host, trigger.forMs ?? 1_000);
        else this.stop(host, trigger.do);
      });
    }
  }
}
