/** Who is online, as an app knows it that applies events and snapshots in the order in which they arrive. */
import type { PresenceEvent, Snapshot } from '../../../lib/core/features/presence/types.js';

export class OnlinePicture {
  /** Facts such as `ann is in room`, each with its slot. */
  readonly #facts = new Map<string, number>();

  /** The picture that is right if exactly these clients are connected. `user` is '' for an anonymous one. */
  static factsOf(clients: readonly { readonly user: string; readonly channels: readonly string[] }[]): Set<string> {
    return new Set(
      clients.flatMap(({ user, channels }) => [
        ...channels.map(isOccupied),
        ...(user === '' ? [] : [isConnected(user), ...channels.map((channel) => isIn(user, channel))]),
      ]),
    );
  }

  onEvent(event: PresenceEvent, slot: number): void {
    const isAboutUser = 'user' in event;
    const fact = !('channel' in event)
      ? isConnected(event.user)
      : isAboutUser
        ? isIn(event.user, event.channel)
        : isOccupied(event.channel);
    if (event.type === 'connect' || event.type === 'join' || event.type === 'occupied') this.#facts.set(fact, slot);
    else this.#facts.delete(fact);
  }

  onSnapshot({ slot, connected, occupied, joined }: Snapshot): void {
    for (const [fact, itsSlot] of this.#facts) if (itsSlot === slot) this.#facts.delete(fact);
    const joins = joined.map(({ user, channel }) => isIn(user, channel));
    for (const fact of [...connected.map(isConnected), ...occupied.map(isOccupied), ...joins])
      this.#facts.set(fact, slot);
  }

  /** Describes each difference from the true facts. */
  errors(truth: ReadonlySet<string>): string[] {
    return [
      ...[...truth].filter((fact) => !this.#facts.has(fact)).map((fact) => `the app does not know that ${fact}`),
      ...[...this.#facts.keys()]
        .filter((fact) => !truth.has(fact))
        .map((fact) => `the app still believes that ${fact}`),
    ];
  }
}

function isConnected(user: string): string {
  return `${user} is connected`;
}

function isOccupied(channel: string): string {
  return `${channel} is occupied`;
}

function isIn(user: string, channel: string): string {
  return `${user} is in ${channel}`;
}
