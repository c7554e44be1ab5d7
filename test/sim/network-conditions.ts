/**
 * How the active faults affect the path between any two hosts. Every message looks this up, so it is computed only when a
 * fault begins or ends.
 */
import type { Fault } from './world-faults.js';

export class Conditions {
  readonly #active = new Set<Fault>();
  /** By host: its side of the current partitions, or −1 if it is in none. */
  #group: Int32Array;
  #lossIn: Float64Array;
  #lossOut: Float64Array;
  #delay: Float64Array;
  readonly #cutPaths = new Set<number>();
  /** Path → when it is free again. */
  readonly #clogs = new Map<number, number>();
  /** Host → when its messages get through again. */
  readonly #muffles = new Map<number, number>();
  #partitioned = false;
  /** Share of all messages that arrive twice. */
  duplicateShare = 0;
  /** The probability of a loss on every path, even without faults. */
  baseLoss = 0;

  constructor(hosts: number) {
    this.#group = new Int32Array(hosts).fill(-1);
    this.#lossIn = new Float64Array(hosts);
    this.#lossOut = new Float64Array(hosts);
    this.#delay = new Float64Array(hosts);
  }

  begin(fault: Fault): void {
    this.#active.add(fault);
    this.#rebuild();
  }

  end(fault: Fault): void {
    if (this.#active.delete(fault)) this.#rebuild();
  }

  endAll(): void {
    this.#active.clear();
    this.#rebuild();
  }

  blocked(from: number, to: number): boolean {
    if (this.#partitioned) {
      const a = this.#group[from] as number;
      const b = this.#group[to] as number;
      if (a >= 0 && b >= 0 && a !== b) return true;
    }
    return this.#cutPaths.size > 0 && this.#cutPaths.has(pathOf(from, to));
  }

  /** The probability that a message from `from` to `to` is lost. */
  loss(from: number, to: number): number {
    return 1 - (1 - this.baseLoss) * (1 - (this.#lossOut[from] as number)) * (1 - (this.#lossIn[to] as number));
  }

  extraDelay(from: number, to: number): number {
    return (this.#delay[from] as number) + (this.#delay[to] as number);
  }

  /** The time until which messages from `from` to `to` are held back; 0 if they are not. */
  cloggedUntil(from: number, to: number): number {
    if (this.#clogs.size === 0 && this.#muffles.size === 0) return 0;
    const clogged = this.#clogs.get(pathOf(from, to)) ?? 0;
    return Math.max(clogged, this.#muffles.get(from) ?? 0, this.#muffles.get(to) ?? 0);
  }

  #rebuild(): void {
    this.#group.fill(-1);
    this.#lossIn.fill(0);
    this.#lossOut.fill(0);
    this.#delay.fill(0);
    this.#cutPaths.clear();
    this.#clogs.clear();
    this.#muffles.clear();
    this.#partitioned = false;
    this.duplicateShare = 0;
    for (const fault of this.#active) this.#apply(fault);
  }

  #apply(fault: Fault): void {
    switch (fault.kind) {
      case 'partition':
        this.#partitioned = true;
        // While two partitions overlap, hosts only reach each other if they are in the same group of both. So each partition
        // appends a hexadecimal digit to the host's group, and the last four count.
        fault.groups.forEach((hosts, group) => {
          for (const host of hosts)
            this.#group[host] = (Math.max(0, this.#group[host] as number) * 16 + group + 1) & 0xffff;
        });
        break;
      case 'cut':
        for (const from of fault.from) for (const to of fault.to) this.#cutPaths.add(pathOf(from, to));
        break;
      case 'loss':
        this.#lossIn[fault.host] = Math.max(this.#lossIn[fault.host] as number, fault.in);
        this.#lossOut[fault.host] = Math.max(this.#lossOut[fault.host] as number, fault.out);
        break;
      case 'delay':
        this.#delay[fault.host] = (this.#delay[fault.host] as number) + fault.addMs;
        break;
      case 'clog':
        this.#clogs.set(pathOf(fault.from, fault.to), fault.at + fault.forMs);
        break;
      case 'muffle':
        this.#muffles.set(fault.host, fault.at + fault.forMs);
        break;
      case 'duplicate':
        this.duplicateShare = Math.max(this.duplicateShare, fault.share);
        break;
      default:
        break;
    }
  }
}

/** One number for both hosts, which is a faster key than a string. There are fewer than 65,536 hosts. */
function pathOf(from: number, to: number): number {
  return from * 65_536 + to;
}
