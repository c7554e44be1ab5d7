/** The limits that clients check as well. They are in a separate file so that the browser bundle need not contain the other limits. */

const KiB = 1024;

export const PUBLIC_LIMITS = {
  channelBytesMax: 255,
  messageIdBytesMax: 128,
  userBytesMax: 200,
  /** Data of one message as JSON text or bytes, unless `--message-size` is raised. A message with more is called large. */
  dataBytesMax: 64 * KiB,
  /** The highest value of `--message-size`. Nodes and readers carry such messages whatever their own setting. */
  largeDataBytesMax: 1_000_000,
  /** The nesting depth of lists and objects in data. */
  jsonDepthMax: 32,
  channelsPerSession: 128,
  /** Channels in one stream or long-poll over HTTP. */
  channelsPerStream: 16,
  /** Messages in one answer to a request for history. */
  historyMessagesMax: 1_000,
  positionBytesMax: 8 * KiB,
  positionLogsMax: 64,
  userStateBytesMax: 1 * KiB,
} as const;
