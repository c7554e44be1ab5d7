/** One channel's roster (user list) on a node that watches it: the whole list for the app, and the part that clients see. */

import type { NodeId } from '../../../wire/ids.js';
import type { FanOut } from '../../delivery/audience.js';
import { MemberList, type RosterChanges, type RosterMessage, type RosterReader } from './member-list.js';
import { NO_VERSION, type Viewer } from './types.js';

export class RosterView {
  readonly channel: string;
  /** The node that sent the roster. */
  owner: NodeId | undefined;
  /** The channel has moved since `owner` sent the roster. So `owner` has deleted the roster, even if it owns the channel again. */
  hasMoved = false;
  askedAt = Number.NEGATIVE_INFINITY;
  readonly #fanOut: FanOut;
  /** It is always kept, because the owner assumes that a node which watches the channel can take over its events. */
  readonly #forApp: MemberList;
  /** Null until a client watches, because most channels are watched only for the app's events. */
  #forClients: MemberList | null = null;

  constructor(channel: string, fanOut: FanOut) {
    this.channel = channel;
    this.#fanOut = fanOut;
    this.#forApp = new MemberList(channel, 'app', fanOut);
  }

  /** The version of the owner's roster; `NO_VERSION` while a list lacks it. */
  get version(): string {
    return this.#forClients?.version ?? this.#forApp.version;
  }

  get isUnused(): boolean {
    return this.#forApp.isUnused && (this.#forClients?.isUnused ?? true);
  }

  get hasClients(): boolean {
    return this.#forApp.hasClients || (this.#forClients?.hasClients ?? false);
  }

  listOf(viewer: Viewer): MemberList | null {
    return viewer === 'app' ? this.#forApp : this.#forClients;
  }

  add(reader: RosterReader, knownVersion: string, viewer: Viewer): void {
    if (viewer === 'app') return this.#forApp.add(reader, knownVersion);
    this.#forClients ??= new MemberList(this.channel, viewer, this.#fanOut);
    this.#forClients.add(reader, knownVersion);
  }

  remove(reader: RosterReader): void {
    this.#forApp.remove(reader);
    this.#forClients?.remove(reader);
  }

  onRoster(m: RosterMessage): void {
    this.#forApp.onRoster(m);
    this.#forClients?.onRoster({ ...m, ...m.forClients });
  }

  /** Returns false if earlier changes are missing. */
  onChanges(m: RosterChanges): boolean {
    if (!this.#forApp.onChanges(m)) return false;
    // a new list has already asked for the whole roster
    if (this.#forClients === null || this.#forClients.version === NO_VERSION) return true;
    return this.#forClients.onChanges({ ...m, ...m.forClients });
  }
}
