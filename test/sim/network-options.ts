/** The options of the simulated network, and what it counts. */
export interface NetworkOptions {
  /** The delay of a message is evenly distributed between these two values. */
  readonly delayMinMs: number;
  readonly delayMaxMs: number;
  readonly dialTimeoutMs: number;
  /** A link without traffic for this long is closed by the side that opened it. */
  readonly idleMs: number;
  /**
   * What happens when a message is lost. `drop`: only the message is lost. `break`: the link breaks, like a TCP connection.
   * With `break`, messages sent while the network is cut arrive in order once it works again, because TCP resends them.
   */
  readonly lossMode: 'drop' | 'break';
  /** If set, messages are lost only on paths for which it returns true, and the link does not break, whatever `lossMode` says. */
  readonly losesMessages?: (from: number, to: number) => boolean;
  /** A killed process loses the last messages that it sent on some of its links, because they were still in its buffers. */
  readonly killLosesSuffix?: boolean;
  /** Size of a message on the wire, for the counters. */
  sizeOf(message: unknown): number;
  /** Name of a message's type, for traces and triggers. */
  typeOf(message: unknown): string;
  /** If set, every message is really encoded and decoded. */
  readonly codec?: { encode(message: unknown): Uint8Array; decode(bytes: Uint8Array): unknown };
  /** Bytes each side sends to open a link. */
  readonly handshakeBytes: number;
}

export const LAN: NetworkOptions = {
  delayMinMs: 0.2,
  delayMaxMs: 1,
  dialTimeoutMs: 1_000,
  idleMs: 30_000,
  lossMode: 'drop',
  sizeOf: () => 0,
  typeOf: () => 'message',
  // The hello and the introduction of one side, see lib/wire/peer/handshake.ts.
  handshakeBytes: 350,
};

export class Counters {
  messages = 0;
  bytes = 0;
  dials = 0;
  lost = 0;
  blocked = 0;
  duplicated = 0;
  clogged = 0;
  /** Messages that arrived before one that another host had sent earlier to the same host. */
  overtaken = 0;
}
