/**
 * Over HTTP/1.1, a browser allows six connections to a host for all tabs together. So the clients in a site's tabs
 * agree on which of them may keep a request open: visible ones first, then the most recently visible. A tab that
 * crashes still counts as one of them, which only means that others poll. Each `Tabs` stands for one such request.
 */

/** The other three connections remain for pages, publishes and short polls. */
const OPEN_REQUESTS_MAX = 3;
/** The rank of a client that is closed or frozen. */
const ABSENT = 0;
const EVENTS = ['visibilitychange', 'pagehide', 'pageshow', 'freeze', 'resume'];

export class Tabs {
  mayKeepOpen = true;
  readonly #id = Math.random();
  /** The clients with the highest ranks may keep a request open. */
  #rank = ABSENT;
  readonly #otherRanksById = new Map<number, number>();
  #isSuspended = false;
  #channel: BroadcastChannel | undefined;
  readonly #onChange: () => void;
  readonly #weight: number;

  /**
   * `askedUrl` has already been fetched, so the browser knows which version of HTTP its host uses. A `weight` below 1
   * gives this request a lower priority than others.
   */
  constructor(askedUrl: string, onChange: () => void, weight = 1) {
    this.#weight = weight;
    this.#onChange = onChange;
    try {
      // servers have a BroadcastChannel too, but no origin
      if (!globalThis.origin) return;
      const requests = performance.getEntriesByName(askedUrl) as PerformanceResourceTiming[];
      if (requests.some(({ nextHopProtocol }) => /^h[23]/.test(nextHopProtocol))) return;
      this.#channel = new BroadcastChannel('halod');
    } catch {
      // this platform cannot reach other tabs
      return;
    }
    this.#channel.onmessage = ({ data: [id, rank] }: MessageEvent<[number, number]>) => {
      // a new client does not know this client's rank yet
      if (rank > ABSENT && !this.#otherRanksById.has(id)) this.#announce(this.#rank);
      if (rank > ABSENT) this.#otherRanksById.set(id, rank);
      else this.#otherRanksById.delete(id);
      this.#decide();
    };
    // in the capture phase, the window also gets the events of the document
    for (const type of EVENTS) addEventListener(type, this.#onEvent, { capture: true });
    this.#onEvent({ type: 'pageshow' });
  }

  close(): void {
    if (!this.#channel) return;
    for (const type of EVENTS) removeEventListener(type, this.#onEvent, { capture: true });
    this.#announce(ABSENT);
    this.#channel.close();
    this.#channel = undefined;
  }

  readonly #onEvent = ({ type }: { type: string }): void => {
    if (type !== 'visibilitychange') this.#isSuspended = type === 'pagehide' || type === 'freeze';
    // a later event ranks higher, the id breaks ties, and halving puts hidden tabs below all visible ones
    const rank = ((Date.now() + this.#id) * this.#weight) / (globalThis.document?.hidden ? 2 : 1);
    this.#announce(this.#isSuspended ? ABSENT : rank);
    this.#decide();
  };

  #announce(rank: number): void {
    this.#rank = rank;
    this.#channel!.postMessage([this.#id, rank]);
  }

  #decide(): void {
    const higherRanks = [...this.#otherRanksById.values()].filter((rank) => rank > this.#rank);
    const mayKeepOpen = this.#rank > ABSENT && higherRanks.length < OPEN_REQUESTS_MAX;
    if (mayKeepOpen === this.mayKeepOpen) return;
    this.mayKeepOpen = mayKeepOpen;
    this.#onChange();
  }
}
