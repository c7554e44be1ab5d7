/**
 * Faults as data: what goes wrong, where, when and for how long. A run is a seed and a list of faults, so a failing run can
 * be reduced by leaving out some of them. `host`, `from`, `to`, `a` and `b` are indices of hosts; `at` is virtual time in ms.
 */
export type Fault = { readonly at: number } & (
  | { readonly kind: 'kill'; readonly host: number }
  /** The machine disappears from the network, without closing or refusing connections. */
  | { readonly kind: 'silence'; readonly host: number }
  | { readonly kind: 'restart'; readonly host: number; readonly keepsDisk: boolean }
  /** The process is paused. After that it handles all missed timers and messages at once, timers first. */
  | { readonly kind: 'stall'; readonly host: number; readonly forMs: number }
  /** No message gets from any host in `from` to any in `to`. The other direction still works. */
  | {
      readonly kind: 'cut';
      readonly from: readonly number[];
      readonly to: readonly number[];
      readonly forMs: number;
    }
  /** Hosts in different groups cannot reach each other. Hosts in no group reach all. */
  | { readonly kind: 'partition'; readonly groups: readonly (readonly number[])[]; readonly forMs: number }
  /** `in` and `out`: the shares of messages to and from the host that are lost. */
  | { readonly kind: 'loss'; readonly host: number; readonly in: number; readonly out: number; readonly forMs: number }
  /** Messages from `from` to `to` only arrive when the fault is over. */
  | { readonly kind: 'clog'; readonly from: number; readonly to: number; readonly forMs: number }
  /** Messages to and from the host only arrive when the fault is over. Its timers continue. */
  | { readonly kind: 'muffle'; readonly host: number; readonly forMs: number }
  /** This share of all messages arrives twice. */
  | { readonly kind: 'duplicate'; readonly share: number; readonly forMs: number }
  | { readonly kind: 'delay'; readonly host: number; readonly addMs: number; readonly forMs: number }
  /** The link between the two hosts breaks, as if a proxy had restarted. */
  | { readonly kind: 'break'; readonly a: number; readonly b: number }
  /** The host's wall clock is wrong by `ms` from now on, also after a restart. */
  | { readonly kind: 'skew'; readonly host: number; readonly ms: number }
  /** A command for the program on the host, such as `leave` or `drain`. */
  | { readonly kind: 'command'; readonly host: number; readonly command: string }
);

/** Kills, silences or pauses the host that sends the nth message of a type in the run, right after it has sent it. */
export interface Trigger {
  /** The type of the message, as `NetworkOptions.typeOf` names it, or an event that a program reports. */
  readonly on: string;
  readonly nth: number;
  /** Messages sent before this time do not count. */
  readonly after?: number;
  readonly do: 'kill' | 'silence' | 'stall';
  /** How long a stall lasts; a second by default. */
  readonly forMs?: number;
}

export type FaultKind = Fault['kind'];

/** When the fault is over; equal to `at` if it has no duration. */
export function endOf(fault: Fault): number {
  return 'forMs' in fault ? fault.at + fault.forMs : fault.at;
}

export function describeFault(fault: { readonly at: number; readonly kind: string }): string {
  const { at, kind, ...rest } = fault;
  return `${(at / 1000).toFixed(3)}s ${kind} ${JSON.stringify(rest)}`;
}
