/**
 * One stream as the node of its readers sees it. In each round it pulls a page from every owner, and merges their items up to the
 * stamp that all of them have reached. docs/design/patterns.md explains why no item can be missing before that stamp.
 */
import type { ErrorBody } from '../../wire/errors.js';
import type { NodeId } from '../../wire/ids.js';
import { LIMITS } from '../../wire/limits.js';
import { comparePlaces, formatPlace } from '../../wire/pattern-position.js';
import type { PatternItem, PatternMessageOf } from '../../wire/patterns.js';
import { OTHER_RANKS } from './items.js';
import type { PatternRequests } from './requests.js';
import type { Selection } from './selection.js';
import { ItemWindow } from './window.js';

/** What the owners together send in one round, and the least that each does. */
const ROUND_ITEMS = 2_000;
const OWNER_ITEMS_MIN = 50;

export interface StreamHost {
  readonly requests: PatternRequests;
  iteration(): string;
  /** The stamp at which this cluster began with an empty history. */
  beganAt(): number;
  newStreamId(stream: PatternStream): number;
  onClosed(id: number): void;
  /** `error`: the round has failed, and the next one begins the stream again at the end of its window. */
  onRoundEnded(stream: PatternStream, error: ErrorBody | null): void;
}

interface Owner {
  /** Items beyond the stamp that the slowest owner has reached. */
  pending: PatternItem[];
  upTo: number;
  hasMore: boolean;
}

/** The stream is open at these owners, under this table. */
interface Opened {
  readonly id: number;
  readonly iteration: string;
  readonly owners: Map<NodeId, Owner>;
  /** The places of entries that are left out, because they come again at a later place. */
  readonly ghosts: Set<string>;
}

export class PatternStream {
  readonly selection: Selection;
  readonly #host: StreamHost;
  /** Null for a stream that begins now, until its first round has found out when that is. */
  #window: ItemWindow | null;
  #opened: Opened | null = null;
  #isPulling = false;
  #isWoken = false;
  #roundsBegun = 0;
  #roundsDone = 0;

  /** `after`: the stamp after which it begins; 0 for now. */
  constructor(host: StreamHost, selection: Selection, after: number) {
    this.#host = host;
    this.selection = selection;
    this.#window = after === 0 ? null : new ItemWindow(after);
  }

  get window(): ItemWindow | null {
    return this.#window;
  }

  get roundsBegun(): number {
    return this.#roundsBegun;
  }

  /** The number of the last round that has succeeded. */
  get roundsDone(): number {
    return this.#roundsDone;
  }

  /** The highest stamp that an owner has closed. */
  get closedUpTo(): number {
    return Math.max(0, ...this.#owners.map(({ upTo }) => upTo));
  }

  /** The highest stamp that all owners have closed, and up to which they have sent their items. */
  get agreedUpTo(): number {
    return this.#opened === null ? 0 : Math.min(...this.#owners.map(({ upTo }) => upTo));
  }

  /** An owner has not yet sent all that it had at the last round. */
  get isCatchingUp(): boolean {
    return this.#opened === null || this.#owners.some(({ hasMore }) => hasMore);
  }

  /** The window has all that the owners had at the last round. */
  get isComplete(): boolean {
    return !this.isCatchingUp && this.#owners.every(({ pending }) => pending.length === 0);
  }

  get hasNews(): boolean {
    return this.#isWoken || !this.isComplete;
  }

  get #owners(): Owner[] {
    return [...(this.#opened?.owners.values() ?? [])];
  }

  onWake(): void {
    this.#isWoken = true;
  }

  /** Begins a round, unless one is under way. Without `wantsItems` it only learns of deletions. */
  pull(wantsItems: boolean): void {
    if (this.#isPulling) return;
    const { requests } = this.#host;
    const opening = this.#opened === null ? { choice: this.selection.choice, after: this.#window?.upTo ?? 0 } : null;
    const opened = this.#opened ?? this.#open();
    const { id: stream, iteration, owners } = opened;
    const share = Math.min(LIMITS.patternPageMax, Math.max(OWNER_ITEMS_MIN, Math.ceil(ROUND_ITEMS / owners.size)));
    const limitFor = (node: NodeId): number => {
      const isFull = owners.get(node)!.pending.length >= share;
      return opening !== null || (wantsItems && !isFull) ? share : 0;
    };
    const closeAt = this.closedUpTo;
    const round = ++this.#roundsBegun;
    this.#isPulling = true;
    this.#isWoken = false;
    requests.askAll(
      [...owners.keys()],
      (node) => ({ type: 'pattern-pull', stream, iteration, opening, closeAt, limit: limitFor(node) }) as const,
      (result) => {
        if (this.#opened !== opened) return;
        this.#isPulling = false;
        if (result.ok) this.#merge(opened, result.value, round);
        else this.close();
        this.#host.onRoundEnded(this, result.ok ? null : result.error);
      },
    );
  }

  #open(): Opened {
    const host = this.#host;
    const owners = new Map(host.requests.owners().map((id) => [id, { pending: [], upTo: 0, hasMore: true }]));
    this.#opened = { id: host.newStreamId(this), iteration: host.iteration(), owners, ghosts: new Set() };
    return this.#opened;
  }

  /** Ends the stream at its owners. The window stays, and the next round opens the stream again. */
  close(): void {
    const opened = this.#opened;
    this.#opened = null;
    this.#isPulling = false;
    if (opened === null) return;
    this.#host.onClosed(opened.id);
    for (const node of opened.owners.keys())
      this.#host.requests.send(node, { type: 'pattern-close', stream: opened.id });
  }

  #merge({ owners, ghosts }: Opened, pages: readonly PatternMessageOf<'pattern-page'>[], round: number): void {
    const all = [...owners.values()];
    this.#roundsDone = round;
    this.#window ??= new ItemWindow(Math.max(...pages.map(({ upTo }) => upTo)));
    const window = this.#window;
    for (const [i, owner] of all.entries()) {
      const page = pages[i]!;
      owner.pending = owner.pending.concat(page.items);
      owner.upTo = page.upTo;
      owner.hasMore = page.hasMore;
      for (const deletion of page.deletions) window.addDeletion(deletion);
      for (const ghost of page.ghosts) ghosts.add(formatPlace(ghost));
    }
    const upTo = this.agreedUpTo;
    if (upTo <= window.upTo) return;
    const items = all.flatMap(({ pending }) => pending.filter(({ stamp }) => stamp > window.upTo && stamp <= upTo));
    for (const owner of all) owner.pending = owner.pending.filter(({ stamp }) => stamp > upTo);
    const beganAt = this.#host.beganAt();
    if (beganAt > window.upTo && beganAt <= upTo)
      items.push({ stamp: beganAt, rank: 3 * OTHER_RANKS, channel: '', gap: 'unknown' });
    items.sort(comparePlaces);
    // several nodes may report the same gap, or the same retry of a late entry
    const isRepeat = (item: PatternItem, i: number): boolean =>
      i > 0 && comparePlaces(item, items[i - 1]!) === 0 && item.entry?.id === items[i - 1]!.entry?.id;
    const isGhost = (item: PatternItem): boolean => ghosts.size > 0 && ghosts.has(formatPlace(item));
    window.append(
      items.filter((item, i) => !isRepeat(item, i) && !isGhost(item)),
      upTo,
    );
  }
}
