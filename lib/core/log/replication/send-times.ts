/**
 * When each peer has to be sent something. A turn looks only at the peers whose time has come: with 100 nodes, asking all of them
 * would take longer than the turn's own work.
 */
import { NEVER } from '../../runtime/timers.js';

export class SendTimes<Peer> {
  /** Invariant: each peer is listed once, with its time at the same index. `#earliest` is the lowest time. */
  readonly #peers: Peer[] = [];
  readonly #times: number[] = [];
  #earliest = NEVER;

  get earliest(): number {
    return this.#earliest;
  }

  /** If the peer already has an earlier time, that one stays. */
  add(peer: Peer, at: number): void {
    if (at === NEVER) return;
    const index = this.#peers.indexOf(peer);
    if (index < 0) {
      this.#peers.push(peer);
      this.#times.push(at);
    } else if (at < this.#times[index]!) this.#times[index] = at;
    if (at < this.#earliest) this.#earliest = at;
  }

  /** Removes and returns the peers whose time has come. */
  takeDue(now: number): Peer[] {
    const due: Peer[] = [];
    if (now < this.#earliest) return due;
    this.#earliest = NEVER;
    let kept = 0;
    for (let i = 0; i < this.#times.length; i++) {
      const at = this.#times[i]!;
      if (at <= now) due.push(this.#peers[i]!);
      else {
        if (at < this.#earliest) this.#earliest = at;
        this.#peers[kept] = this.#peers[i]!;
        this.#times[kept++] = at;
      }
    }
    // a shorter `length` could free the arrays' memory, which the next turn needs again
    while (this.#times.length > kept) {
      this.#peers.pop();
      this.#times.pop();
    }
    return due;
  }
}
