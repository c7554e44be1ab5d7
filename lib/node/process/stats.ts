/** Counters of one node since its start, for /metrics. Plain fields are cheap enough for the hot path. */
import { LatencyHistogram } from './latency-histogram.js';

export class Stats {
  /** Messages received for publishing, by protocol. */
  publishesHttp = 0;
  publishesWs = 0;
  /** Publishes over HTTP or WebSocket answered with an error. */
  publishesRefused = 0;
  /** Messages and bytes written to persistent connections of clients. */
  deliveries = 0;
  bytesOut = 0;
  /** Gaps given to readers of single channels. */
  channelGaps = 0;
  /** Gaps given to readers of patterns and to workers. */
  patternGaps = 0;
  /** Current TCP connections on the port, of all kinds, except those below. */
  sockets = 0;
  /** Current TCP connections whose TLS handshake has not finished. */
  tlsHandshakes = 0;
  /** Current persistent connections of clients. */
  webSockets = 0;
  streams = 0;
  polls = 0;
  /** Byte streams to services (`--socket`): how many are open, their bytes from and to clients, and failed connections. */
  tunnels = 0;
  tunnelBytesIn = 0;
  tunnelBytesOut = 0;
  tunnelFailures = 0;
  clientsAccepted = 0;
  clientsRedirected = 0;
  /** Connections closed because the client read too slowly, or did not answer a ping. */
  closedSlow = 0;
  closedSilent = 0;
  /** Frames from clients that could not be parsed. */
  badFrames = 0;
  /** Requests refused because of their origin, their token, a missing or wrong API key, a channel to read, or a quota. */
  refusedOrigins = 0;
  refusedTokens = 0;
  refusedKeys = 0;
  refusedChannels = 0;
  refusedLimits = 0;
  /** Requests and calls of `node.publish` refused with `overloaded` before they reached the core. */
  refusedOverload = 0;
  /** The time during which at least one publisher was waiting at the intake. */
  backpressureSeconds = 0;
  /** Calls of `--auth-url`, `--publish-url` and `--events-url`, and reads of `--token-jwks`, that got no usable answer. */
  authFailures = 0;
  publishHookFailures = 0;
  webhookFailures = 0;
  keySetFailures = 0;
  internalErrors = 0;
  httpRequests = 0;
  httpErrors = 0;
  /** Frames exchanged with other nodes, and their bytes. */
  framesIn = 0;
  framesOut = 0;
  frameBytesIn = 0;
  frameBytesOut = 0;
  /** History on disk: current size of the files, bytes written, and duration of the last fsync. */
  diskBytes = 0;
  diskWritten = 0;
  diskSyncMs = 0;
  diskFreeBytes = Number.NaN;
  readonly publishLatency = new LatencyHistogram();
  readonly deliveryLatency = new LatencyHistogram();

  get connections(): number {
    return this.webSockets + this.streams + this.polls + this.tunnels;
  }
}
