/**
 * What the users of a cluster did and saw, and what happened to its nodes. The simulator and the torture run record this, and
 * rules.ts judges it. All times are in ms of one clock.
 */

export const NEVER = Number.POSITIVE_INFINITY;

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
  readonly ifAbsent?: boolean | undefined;
  /** `while: 'connected'` */
  readonly isBound?: boolean | undefined;
  /** The caller itself has sent it again, after an attempt that may have been stored. */
  wasRepeated?: boolean;
  /** The caller has stopped waiting for an attempt, which a node may still carry out. */
  wasAbandoned?: boolean;
  /** It was in an outbox when a page was closed, so it may have waited for its user to come back. */
  wasLeft?: boolean;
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

/** `currentAt`: what was deleted before this time must not come. It is the start of the reading unless given. */
export type ReaderEvent = { readonly at: number; readonly currentAt?: number } & (
  | { readonly type: 'message'; readonly text: string; readonly id: string; readonly user?: string | undefined }
  /** `id` is null if the channel was cleared. */
  | { readonly type: 'deleted'; readonly id: string | null }
  | { readonly type: 'gap' }
);

/** One subscription of a client of the library, over all its connections, or what a pattern or a group gets of one channel. */
export interface ReaderRecord {
  readonly by?: 'pattern' | 'group';
  readonly user: string;
  readonly channel: string;
  readonly calledAt: number;
  /** When it first became active. */
  subscribedAt: number;
  /** When the user left, or the channel ended. */
  endedAt: number;
  readonly events: ReaderEvent[];
}

/**
 * `down`: the nodes do not run. `unreachable`: they are stalled or cut off; of a split, these are the smaller side.
 * `unsettled`: they are new, the app's hook is slow, or all clocks were put forward. It lasts until all running nodes agree on the members again.
 */
export interface Outage {
  readonly kind: 'down' | 'unreachable' | 'unsettled';
  readonly nodes: readonly string[];
  readonly from: number;
  to: number;
}

/** A worker had messages of this channel, within its lease. */
export interface Job {
  readonly channel: string;
  readonly from: number;
  readonly to: number;
}

/** The bytes of history that a node reports. */
export interface MemorySample {
  readonly node: string;
  readonly at: number;
  readonly bytes: number;
}

export interface ChannelLimits {
  readonly messages: number;
  readonly bytes: number;
  readonly ageMs: number;
  readonly keyAgeMs?: number | undefined;
}

export interface Settings {
  readonly acks: number;
  /** The number of nodes before any joins. */
  readonly nodes: number;
  /** `--history-memory` */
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
  readonly outages: Outage[] = [];
  readonly memory: MemorySample[] = [];
}

const TEXT = /text-\d+;/g;

export const textOfNumber = (number: number): string => `text-${number};`;

/** The names of writes in data, or in the bytes of a file. */
export const textsIn = (content: unknown): string[] => String(content).match(TEXT) ?? [];

export const dataOf = ({ text, bytes }: Pick<Write, 'text' | 'bytes'>): string => text.padEnd(bytes, '.');

export const seconds = (ms: number): string => (ms === NEVER ? 'never' : `${(ms / 1_000).toFixed(3)}s`);

export function describeWrite(write: Write): string {
  const { kind, text, user, id, key, target, ifAbsent, isBound, calledAt, returnedAt, outcome } = write;
  const words = [kind, key ?? target, ifAbsent && 'ifAbsent', isBound && 'bound', text, id && `id ${id}`];
  const when = `${seconds(calledAt)} to ${seconds(returnedAt)}`;
  return `[${words.filter(Boolean).join(' ')} by ${user || 'the app'}, ${when}: ${outcome}]`;
}

export function describeRead({ kind, by, channel, calledAt, returnedAt }: Read): string {
  return `${kind}${channel === undefined ? '' : ` of ${channel}`} at ${by}, ${seconds(calledAt)} to ${seconds(returnedAt)},`;
}

/** Everything in the order of time, one line each. */
export function describeHistory({ writes, reads, readings, outages }: UserHistory): string[] {
  const lines: (readonly [number, string])[] = [
    ...writes.map((write) => [write.calledAt, `${write.channel} ${describeWrite(write)}`] as const),
    ...reads.map((read) => [read.calledAt, `${describeRead(read)} has [${read.texts.join(' ')}]`] as const),
    ...outages.map(({ kind, nodes, from, to }) => [from, `${kind}: ${nodes} until ${seconds(to)}`] as const),
    ...readings.flatMap(({ user, channel, subscribedAt, endedAt, events }) => [
      [subscribedAt, `${user} reads ${channel} until ${seconds(endedAt)}`] as const,
      ...events.map(
        ({ at, ...event }) => [at, `${user} gets in ${channel}: ${Object.values(event).join(' ')}`] as const,
      ),
    ]),
  ];
  return lines.sort(([a], [b]) => a - b).map(([at, line]) => `${seconds(at)} ${line}`);
}
