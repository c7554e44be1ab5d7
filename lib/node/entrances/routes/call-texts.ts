/** The prose of the OpenAPI document, in Markdown. `npm run docs` turns it into docs/reference/http.md, in this order. */
import type { CallName } from './calls.js';

export const INTRODUCTION = [
  'Any node of a halod cluster answers these calls. If the node is embedded in your server, they are below its path, as in `/halod/v1/publish`. WebSocket clients connect to `/v1/ws` instead.',
  "**Authentication.** Send the API key, a limited key or a client's token as `Authorization: Bearer …`. The API key allows everything.",
  '**Bodies** are JSON. The content type may be `application/json`, that of a form, or missing. It must not be `text/plain`, which `fetch` sends by default.',
  '**Errors** are JSON too: `{ error: { code, message, retry } }`. If `retry` is true, the same request may succeed later or at another node.',
  '**Names** in a URL must be percent-encoded. A path cannot contain the names `.` and `..`, so several calls also take their names in the query.',
  '**Unknown parameters and fields** are ignored, except by calls that delete or revoke. A clear misspelling is always refused.',
];

interface CallText {
  readonly tag: string;
  readonly summary: string;
  readonly paragraphs: readonly string[];
}

export const CALL_TEXTS: Readonly<Record<CallName, CallText>> = {
  publish: {
    tag: 'Publish',
    summary: 'Publish messages',
    paragraphs: [
      'Publishes one message, a batch of `messages`, or the same message to several `channels`. The response comes once the messages are stored. For a batch or several channels, `results` has a result or an error for each, in order.',
      'Give each message an `id`, so that the nodes can deduplicate it. If a request gets no response, or an error with `retry`, send it again to any node.',
    ],
  },
  putWriter: {
    tag: 'Publish',
    summary: 'Keep a streamed answer alive',
    paragraphs: [
      'Call this before the first chunk of a streamed answer, and then every two seconds. After about nine seconds without a heartbeat or a chunk, the nodes end the channel with an error. The call fails with `ended` once a user has stopped the answer, and with `aborted` once the nodes have ended it.',
      'Give each chunk an id that begins with `~chunk:`, such as `~chunk:17`. The channel is then limited by bytes instead of by a count, so that a long answer keeps its start.',
    ],
  },
  deleteWriter: {
    tag: 'Publish',
    summary: 'Finish a streamed answer',
    paragraphs: ['Call this after you have published the end of the answer, to say that no more heartbeats will come.'],
  },
  subscribe: {
    tag: 'Read',
    summary: 'Subscribe to channels',
    paragraphs: [
      'Streams messages as server-sent events or, with `Accept: application/x-ndjson`, as lines of JSON. The stream starts now, unless you give `after` or `last`. The header `Last-Event-ID` resumes it. With `match` instead of `channel`, it reads all channels that match.',
      "Follow redirects, because another node may serve the stream. The user's own channel is added to the channels that you name, so check the `channel` of each message. Close the stream after a message with `end`.",
    ],
  },
  subscribeByBody: {
    tag: 'Read',
    summary: 'Subscribe to many channels',
    paragraphs: ['Works like `GET /v1/subscribe`, but for up to 128 channels, each from its own position.'],
  },
  poll: {
    tag: 'Read',
    summary: 'Long-poll for messages',
    paragraphs: [
      "Responds as soon as there are messages, or after `wait` seconds (25 by default, and at most 60). Send the `position` of the response as `after` in the next request. Redirects, patterns and the user's own channel work as in `GET /v1/subscribe`.",
    ],
  },
  pollByBody: {
    tag: 'Read',
    summary: 'Long-poll many channels',
    paragraphs: ['Works like `GET /v1/poll`, but for up to 128 channels, each from its own position.'],
  },
  history: {
    tag: 'Read',
    summary: 'Read the history',
    paragraphs: [
      'Returns the newest 100 messages by default. A page has at most 1,000 messages, even if `limit` is higher.',
      'For the next older page, send the `position` of the oldest message as `before`. For the next newer page, send the `position` of the response as `after`. An empty page is the last one, unless it has moved the position past deleted messages.',
    ],
  },
  historyByQuery: {
    tag: 'Read',
    summary: 'Read the history by query',
    paragraphs: [
      'Works like `GET /v1/history/{channel}`. With `match` instead of `channel`, it returns the next page of a pattern, and can `wait` up to 4 seconds for one.',
    ],
  },
  state: {
    tag: 'Read',
    summary: 'Read the keys',
    paragraphs: [
      'Returns the value of each key of a channel. To miss no change, subscribe after the `position` of the response.',
    ],
  },
  stateByQuery: {
    tag: 'Read',
    summary: 'Read the keys by query',
    paragraphs: [
      'Works like `GET /v1/state/{channel}`. With `match` instead of `channel`, it returns the keys of all channels that match.',
    ],
  },
  presence: {
    tag: 'Read',
    summary: 'Read presence',
    paragraphs: [
      'Returns who is subscribed to the channel at this moment, on all nodes. A client sees only those who subscribed with `presence`, and a caller with an API key sees all.',
    ],
  },
  presenceByQuery: {
    tag: 'Read',
    summary: 'Read presence by query',
    paragraphs: ['Works like `GET /v1/presence/{channel}`.'],
  },
  user: {
    tag: 'Read',
    summary: 'Check a login',
    paragraphs: ['Returns the user that the token or cookie of the request belongs to.'],
  },
  deleteMessage: {
    tag: 'Delete',
    summary: 'Delete a message',
    paragraphs: [
      'Deletes the message on all nodes, and notifies subscribers. The response does not say whether the message existed. Without `as`, the call fails if several senders have a message with this id.',
    ],
  },
  deleteHistory: {
    tag: 'Delete',
    summary: 'Delete the history',
    paragraphs: ['Deletes all messages and keys of the channel, and notifies subscribers.'],
  },
  deleteByQuery: {
    tag: 'Delete',
    summary: 'Delete by query',
    paragraphs: ['Deletes the message with this `id`. Without `id`, it deletes all messages and keys of the channel.'],
  },
  putGroup: {
    tag: 'Workers',
    summary: 'Create a group',
    paragraphs: [
      'Creates a group of workers, which receives what is published from then on. Give either `match` or `channels`. The lease is 30 seconds by default.',
      "If the group exists, the call replaces its settings. Those that you omit return to their defaults, except `lease`. It fails with `exists` if the group reads other channels. With the header `Prefer: return=minimal`, the node does not count the group's messages for the response.",
    ],
  },
  nextOfGroup: {
    tag: 'Workers',
    summary: 'Fetch a batch',
    paragraphs: [
      "Leases the group's next messages to the caller. It waits up to `wait` seconds for the first one (25 by default, and at most 60). Acknowledge every batch that has messages or gaps.",
      'Send a random `id` of up to 36 characters, such as a UUID, and choose a new one after each batch that is not empty. Without an id, a batch whose response is lost waits until its lease expires.',
      "`lease` replaces the group's lease for this batch. With `match` or `channels`, the call fails with `exists` if the group reads other channels.",
    ],
  },
  renewOfGroup: {
    tag: 'Workers',
    summary: 'Renew a lease',
    paragraphs: [
      'Restarts the lease of a batch, or fails with `lease-lost`. Call it after each quarter of the lease. The messages that you list leave the batch, so that their channels need not wait for the rest. `done` also acknowledges the gaps of the batch.',
    ],
  },
  ackOfGroup: {
    tag: 'Workers',
    summary: 'Acknowledge a batch',
    paragraphs: [
      'Ends the lease. A message that is not done is delivered again, together with all that follow it in its channel. The call succeeds even if the receipt is unknown.',
      'After a lease has expired, you can still renew or acknowledge it until any worker calls `next`.',
    ],
  },
  retryOfGroup: {
    tag: 'Workers',
    summary: 'Run dead letters again',
    paragraphs: [
      'Moves a page of dead letters from `#failed:NAME` back to the group. No other group or subscriber receives the jobs. Call it again with `after` until `next` is `null`. The call is safe to repeat.',
    ],
  },
  groups: { tag: 'Workers', summary: 'List groups', paragraphs: ['Returns the settings and the lag of every group.'] },
  groupInfo: {
    tag: 'Workers',
    summary: 'Inspect a group',
    paragraphs: ['Returns the settings and the lag of one group.'],
  },
  deleteGroup: {
    tag: 'Workers',
    summary: 'Delete a group',
    paragraphs: ["Stop the group's workers first, because `consume` would create it again."],
  },
  disconnect: {
    tag: 'Revoke access',
    summary: 'Disconnect a user',
    paragraphs: ['Ends all connections of the user, on all nodes. The user may connect again at once.'],
  },
  kick: {
    tag: 'Revoke access',
    summary: 'Remove a user from a channel',
    paragraphs: ["Ends the user's access to the channel, until a later token or your app allows it again."],
  },
  refresh: {
    tag: 'Revoke access',
    summary: 'Check permissions again',
    paragraphs: [
      'Asks your app again about each subscription of the user, and ends those that it no longer allows. If your app chooses the channels of its users, it is asked for them again too.',
      'The answer comes once all this is in effect, or after 15 seconds. A node that your app has not answered by then counts as `missing`, takes nothing away, and keeps asking.',
    ],
  },
  reauthenticate: {
    tag: 'Revoke access',
    summary: 'Check logins again',
    paragraphs: [
      "Call it after a logout. It asks your app again who each of the user's clients is, and closes those whose session has ended. The others go on undisturbed, and so do clients with a token.",
    ],
  },
  revoke: {
    tag: 'Revoke access',
    summary: 'Revoke tokens',
    paragraphs: [
      "Makes tokens invalid before they expire, and ends the connections that use them. Give `id` for one token, `user` for that user's tokens issued until `before`, or `before` alone for the tokens of all users.",
    ],
  },
  channels: {
    tag: 'Inspect',
    summary: 'List channels',
    paragraphs: [
      'Lists the channels of the whole cluster. You can sort by `name`, `rate`, `readers`, `bytes` or `keys`.',
    ],
  },
  channelInfo: {
    tag: 'Inspect',
    summary: 'Inspect a channel',
    paragraphs: [
      "Returns a channel's statistics, its readers, its retention and the nodes that store it. For the names `.` and `..`, use `/v1/channels/?channel=`.",
    ],
  },
  users: {
    tag: 'Inspect',
    summary: 'List users',
    paragraphs: [
      'Lists the connected users and their latest problems. You can sort by `name`, `connections` or `backlog`.',
    ],
  },
  userInfo: {
    tag: 'Inspect',
    summary: 'Inspect a user',
    paragraphs: ["Returns a user's connections, and the latest refusals, gaps and disconnects."],
  },
  why: {
    tag: 'Inspect',
    summary: 'Explain missing messages',
    paragraphs: [
      "Explains why a user does or does not receive a channel's messages. Name the user in the query parameter `user`.",
    ],
  },
  trends: {
    tag: 'Inspect',
    summary: 'Read recent statistics',
    paragraphs: ["Returns each node's statistics of the last five minutes."],
  },
  cluster: {
    tag: 'Inspect',
    summary: 'Inspect the cluster',
    paragraphs: ['Returns the members, the owner of each slot, and the number of nodes that the cluster needs.'],
  },
  locate: { tag: 'Inspect', summary: 'Locate a channel', paragraphs: ['Returns the nodes that store the channel.'] },
  locateByQuery: {
    tag: 'Inspect',
    summary: 'Locate a channel by query',
    paragraphs: ['Works like `GET /v1/locate/{channel}`.'],
  },
  sources: {
    tag: 'Inspect',
    summary: 'List sources',
    paragraphs: ['Returns the state and the lag of each source, and the node that reads it.'],
  },
  live: {
    tag: 'Operate',
    summary: 'Check liveness',
    paragraphs: ['This health check responds with 200 as long as the process runs.'],
  },
  ready: {
    tag: 'Operate',
    summary: 'Check readiness',
    paragraphs: ['This health check responds with 200 if a load balancer should send clients to the node.'],
  },
  metrics: {
    tag: 'Operate',
    summary: 'Read metrics',
    paragraphs: ["Returns the node's metrics in the text format of Prometheus."],
  },
  backup: {
    tag: 'Operate',
    summary: 'Back up a node',
    paragraphs: ['Returns all history and revocations that this node holds, as a file for `halod restore`.'],
  },
  drain: {
    tag: 'Operate',
    summary: 'Drain a node',
    paragraphs: [
      "Makes the node hand over its data and clients and then stop, as SIGTERM does. With the header `Halod-Wait: 1`, the response ends only when the node's ports and data directory are free.",
    ],
  },
  forget: {
    tag: 'Operate',
    summary: 'Forget failed nodes',
    paragraphs: [
      'Declares failed nodes gone for good, so that they no longer block publishes and backups. If one of the nodes is unknown or has not failed, nothing changes.',
    ],
  },
  openapi: {
    tag: 'Operate',
    summary: 'Get the OpenAPI document',
    paragraphs: ['Returns the description of these calls as OpenAPI 3.1, with this node as the server.'],
  },
  socket: {
    tag: 'Sockets',
    summary: 'Open a socket',
    paragraphs: [
      'Upgrades to a WebSocket that carries a byte stream to the service that `--socket` defines under this name.',
    ],
  },
  socketPacket: {
    tag: 'Sockets',
    summary: 'Exchange a socket packet',
    paragraphs: [
      'Sends one packet of a resumable byte stream, and returns one. `client.openSocket` uses this call where WebSockets do not work.',
    ],
  },
};
