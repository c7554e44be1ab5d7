/**
 * What the users of a cluster did and saw, and what happened to its nodes. The simulator and the torture run record this, and
 * rules.ts judges it. All times are in ms of one clock.
 */

export const NEVER = Number.POSITIVE_INFINITY;

export interface Period {
  readonly from: number;
  readonly to: number;
}

/** A call that changes a channel, with all its retries. */
export interface Write {
  readonly kind: 'publish' | 'set' | 'remove' | 'edit' | 'end' | 'delete' | 'clear';
  /** Its name, which no other write has. The data of a message, a value or an edit begins with it. */
  readonly text: string;
  readonly channel: string;
  /** '' for the app. */
  readonly user: string;
  /** The length of its data. */
  readonly bytes: number;
  /** Chosen by the caller, or else known from the answer. */
  id?: string | undefined;
  readonly key?: string | undefined;
  /** The id of the message to edit or delete. */
  readonly target?: string | undefined;
  /** The user whose message a deletion names, as with the option `as`. */
  readonly sender?: string | undefined;
  readonly ifAbsent?: boolean | undefined;
  /** `while: 'connected'` */
  readonly isBound?: boolean | undefined;
  /** The caller itself has sent it again, after an attempt that may have been stored. */
  wasRepeated?: boolean;
  /** The caller has stopped waiting for an attempt, which a node may still carry out. */
  wasAbandoned?: boolean;
  /** When a node first refused an attempt for now, and said that nodes are missing. */
  toldWhyAt?: number;
  /** It was in an outbox when a page was closed, so it may have waited for its user to come back. */
  wasLeft?: boolean;
  /** When its user, who had no page left, opened one while it was still in the outbox. */
  resumedAt?: readonly number[];
  calledAt: number;
  returnedAt: number;
  /** `unknown`: it may or may not be stored. Any other text is the code of a refusal. */
  outcome: 'stored' | 'unknown' | (string & {});
}

/** A read that was answered. `backup` and `disk` list the texts in the bytes of one node, in all channels. */
export interface Read {
  readonly kind: 'history' | 'state' | 'backup' | 'disk';
  readonly by: string;
  readonly channel?: string;
  readonly calledAt: number;
  readonly returnedAt: number;
  readonly texts: readonly string[];
}

export interface WorkerLease {
  /** From then on, a group may hand out the messages again. That is never, once they were acknowledged in time. */
  endsAt: number;
  readonly askedAt?: number;
  /** When the acknowledgement was confirmed, if that was in time. */
  finishedAt?: number;
  /** The nodes at which the worker got the messages and acknowledged them, if it knows those. */
  readonly givenBy?: string | undefined;
  finishedBy?: string | undefined;
}

/** `currentAt`: what was deleted before this time must not come. It is the start of the reading unless given. */
export type ReaderEvent = { readonly at: number; readonly currentAt?: number; readonly lease?: WorkerLease } & (
  | { readonly type: 'message'; readonly text: string; readonly id: string; readonly user?: string | undefined }
  /** `id` is null if the channel was cleared. */
  | { readonly type: 'deleted'; readonly id: string | null; readonly user?: string | undefined }
  /** `isOfAll`: a pattern or a group is told that messages of any channel may be missing. */
  | { readonly type: 'gap'; readonly reason: string; readonly isOfAll?: boolean }
);
export type GapEvent = Extract<ReaderEvent, { type: 'gap' }>;

/** One subscription of a client, over all its connections, or what a pattern or a group gets of one channel. */
export interface ReaderRecord {
  readonly by?: 'pattern' | 'group' | 'centrifugo';
  readonly user: string;
  readonly channel: string;
  readonly calledAt: number;
  /** Where a client's subscription begins, such as `start` or `last-3`. */
  readonly after?: string;
  /** When it first became active. */
  subscribedAt: number;
  /** When the user left, or the channel ended. */
  endedAt: number;
  /** When the first worker of a group began. */
  beganAt?: number;
  /** The reader itself was not reading: it restarted, or a worker had a long job. */
  readonly pauses?: Period[];
  /** When a worker died with a batch. */
  readonly crashedAt?: number[];
  /** A group with `whenFull: 'refuse'`. */
  readonly refuses?: boolean;
  /** A group's `delay`. */
  readonly delayMs?: number | undefined;
  /** When it changed nodes. */
  readonly movedAt?: number[];
  readonly events: ReaderEvent[];
}

/**
 * `down`: the nodes do not run. `stalled`: they are frozen. `unreachable`: they are cut off or leave; of a split, these are the smaller side.
 * `unsettled`: they are new, a single link is broken, or the app's hook is slow. `suspended`: all clocks were put forward.
 * It lasts until all running nodes agree on the members again.
 */
export interface Outage {
  readonly kind: 'down' | 'stalled' | 'unreachable' | 'unsettled' | 'suspended';
  readonly nodes: readonly string[];
  readonly from: number;
  to: number;
  /** Outages with the same name here are one fault, such as the steps of a deploy. */
  readonly partOf?: string | undefined;
  /** The size of the cluster from now on, with absent and new nodes; by default the one that it began with. */
  readonly members?: number;
  /** Of a join or a drain: the channels that have kept their owner. */
  spared?: readonly string[];
  /** Of a deploy: how many nodes it has killed together, without time to drain. */
  killed?: number;
  /** Machines have vanished without closing their connections. */
  hasVanished?: boolean;
}

/** At the time `at` the cluster went back to an earlier state, which lacks all that was written after `lostFrom`. */
export interface Rollback {
  readonly to: 'backup' | 'journals';
  readonly lostFrom: number;
  /** See `UserHistory.addRollback`. */
  readonly doubtedFrom?: number;
  readonly at: number;
}

/** A client of this user was told that it cannot be served for now. */
export interface ClientError {
  readonly user: string;
  readonly at: number;
  readonly code: string;
}

/** A worker had messages of this channel, within its lease. */
export interface Job extends Period {
  readonly worker: string;
  readonly channel: string;
  /** When the worker learned that its lease was lost, although it had tried to renew it. */
  readonly lostAt?: number | undefined;
}

/** A worker has got a job that always fails, and has reported the failure under this lease. */
export interface FailedAttempt {
  readonly channel: string;
  readonly at: number;
  readonly lease: WorkerLease;
  /** The group's shortest wait after a failure. */
  readonly backoffMs: number;
}

/** A node has handed out a job that no handler got, because the answer was lost or the worker has died. */
export interface DroppedJob {
  readonly text: string;
  readonly node: string | undefined;
  readonly from: number;
  readonly to: number;
}

/** The bytes of history that a node reports. */
export interface MemorySample {
  readonly node: string;
  readonly at: number;
  readonly bytes: number;
  /** The node's `--history-memory`, which a restore may have raised. */
  readonly limitBytes: number;
}

export interface ChannelLimits {
  readonly messages: number;
  readonly bytes: number;
  readonly ageMs: number;
  readonly keyAgeMs?: number | undefined;
}

export interface Settings {
  readonly acks: number;
  readonly copies: number;
  /** The number of nodes before any joins. */
  readonly nodes: number;
  /** The `--history-memory` with which the cluster begins. */
  readonly memoryBytes: number;
  /** How long it may take until nodes have noticed that one is down. */
  readonly noticeMs: number;
  /** How long they then need after an outage to exchange what they hold. */
  readonly meetMs: number;
  limitsOf(channel: string): ChannelLimits;
}

/** It must end with a calm time, in which readers get what they still lack. */
export class UserHistory {
  readonly writes: Write[] = [];
  readonly reads: Read[] = [];
  readonly readings: ReaderRecord[] = [];
  readonly jobs: Job[] = [];
  readonly failedAttempts: FailedAttempt[] = [];
  readonly droppedJobs: DroppedJob[] = [];
  readonly outages: Outage[] = [];
  readonly rollbacks: Rollback[] = [];
  /** When a journal was damaged while `acks` nodes were down. That allows a gap, but no loss. */
  readonly damagedAt: number[] = [];
  /** When a backup was restored into a node whose cluster kept running. That allows a gap for groups, but no loss. */
  readonly mergedAt: number[] = [];
  /** When wall clocks were put forward, or back if `ms` is negative. */
  readonly clockSteps: { readonly at: number; readonly ms: number }[] = [];
  readonly errors: ClientError[] = [];
  /** No rule reads these. They show why a client has waited, in a run that cannot be replayed. */
  readonly clientStates: { readonly user: string; readonly at: number; readonly state: string }[] = [];
  readonly memory: MemorySample[] = [];
  /** When the app was first told that the message with this text has reached nobody; undefined if no app listens. */
  unreached: ReadonlyMap<string, number> | undefined;

  /** `doubtedFrom`: what was acknowledged since may be gone too, because a backup takes time. */
  addRollback(rollback: Rollback, doubtedFrom = rollback.lostFrom): void {
    this.rollbacks.push({ ...rollback, doubtedFrom });
    for (const write of this.writes)
      if (write.outcome === 'stored' && write.returnedAt >= doubtedFrom) write.outcome = 'unknown';
  }
}

const TEXT = /text-\d+;/g;

export const textOfNumber = (number: number): string => `text-${number};`;

/** The names of writes in data, or in the bytes of a file. */
export const textsIn = (content: unknown): string[] => String(content).match(TEXT) ?? [];

export const dataOf = ({ text, bytes }: Pick<Write, 'text' | 'bytes'>): string => text.padEnd(bytes, '.');

export const seconds = (ms: number): string => (ms === NEVER ? 'never' : `${(ms / 1_000).toFixed(3)}s`);

export function describeWrite(write: Write): string {
  const { kind, text, user, id, key, target, sender, ifAbsent, isBound, calledAt, returnedAt, outcome } = write;
  const words = [
    kind,
    key ?? target,
    sender && `of ${sender}`,
    ifAbsent && 'ifAbsent',
    isBound && 'bound',
    text,
    id && `id ${id}`,
  ];
  const when = `${seconds(calledAt)} to ${seconds(returnedAt)}`;
  return `[${words.filter(Boolean).join(' ')} by ${user || 'the app'}, ${when}: ${outcome}]`;
}

export function describeRead({ kind, by, channel, calledAt, returnedAt }: Read): string {
  return `${kind}${channel === undefined ? '' : ` of ${channel}`} at ${by}, ${seconds(calledAt)} to ${seconds(returnedAt)},`;
}

export function describeReading({ user, channel, calledAt }: ReaderRecord): string {
  return `${user}, reading ${channel} since ${seconds(calledAt)},`;
}

/** Everything in the order of time, one line each. */
export function describeHistory({ writes, reads, readings, outages, errors, clientStates }: UserHistory): string[] {
  const lines: (readonly [number, string])[] = [
    ...writes.map((write) => [write.calledAt, `${write.channel} ${describeWrite(write)}`] as const),
    ...reads.map((read) => [read.calledAt, `${describeRead(read)} has [${read.texts.join(' ')}]`] as const),
    ...outages.map(({ kind, nodes, from, to }) => [from, `${kind}: ${nodes} until ${seconds(to)}`] as const),
    ...errors.map(({ user, at, code }) => [at, `${user} gets the error ${code}`] as const),
    ...clientStates.map(({ user, at, state }) => [at, `${user} has the state ${state}`] as const),
    ...readings.flatMap(({ user, channel, subscribedAt, endedAt, events }) => [
      [subscribedAt, `${user} reads ${channel} until ${seconds(endedAt)}`] as const,
      ...events.map(
        ({ at, currentAt: _, lease: __, ...event }) =>
          [at, `${user} gets in ${channel}: ${Object.values(event).join(' ')}`] as const,
      ),
    ]),
  ];
  return lines.sort(([a], [b]) => a - b).map(([at, line]) => `${seconds(at)} ${line}`);
}
