/** What each error code means, for people. `npm run docs` copies it to docs/errors.md. */
import { ERRORS, type ErrorCode, HalodError } from './errors.js';

export const ERROR_MEANINGS: Readonly<Record<ErrorCode, string>> = {
  'bad-request': 'the request is invalid; the error message says why',
  'bad-json': 'the body is not valid JSON',
  'bad-channel': 'a channel is missing, empty, over 255 bytes or holds control characters',
  'bad-position': 'the position was not written by halod',
  'bad-id': 'a message id is empty, over 128 bytes or holds control characters',
  unauthorized: 'the API key or token is missing or wrong',
  forbidden: 'this client may not use this channel',
  refused: "your app or the channel's schema refused the message; the error says why",
  'not-found': 'no such path',
  'method-not-allowed': 'the path does not support this HTTP method',
  'not-acceptable': 'no transport matches the Accept header',
  gap: 'a loop over a subscription has missed messages that are no longer kept; only the libraries report it',
  'too-large': 'the body, the data or a frame is over its limit',
  'unsupported-media-type':
    'the Content-Type must be application/json (the form type that curl sends by default is accepted too)',
  order: "this node lacks the publisher's earlier message; it may still arrive",
  ended: 'the channel has ended; it accepts messages again once its history is gone',
  deleted: 'the message with this id was deleted, and nothing was stored; use another id',
  exists: 'the key has a value, so `ifAbsent` stored nothing',
  'keys-full': 'the limit on keys for the channel, the user or the node is reached; nothing was stored',
  'lease-lost': "a worker's lease has ended, and its messages may be with another worker",
  'not-upgraded': 'a node runs a release that lacks this feature; finish the upgrade first',
  aborted: 'the channel was ended with an error, which the message describes',
  'publisher-unknown': 'this node does not know the publisher session; its last messages may or may not be stored',
  'too-many': 'a limit on connections, channels or messages is reached',
  internal: 'a bug in halod; the log has the details',
  copies: 'fewer than `acks` nodes are up, or this node was stalled or cut off; the message was rejected',
  moved: 'the slot is moving to another node',
  draining: 'this node is leaving; connect to another',
  starting: 'this node has not joined its cluster yet',
  unavailable: 'the node cannot reach something that it needs, such as another node or the JWKS server',
  overloaded: 'a queue of this node is full',
  timeout: 'not confirmed in time; it may or may not be stored. Retry with the same id',
  unknown: 'the client gave up at its deadline; the message may or may not be stored',
};

/** An error with the text above as its message. */
export function plainError(code: ErrorCode): HalodError {
  return new HalodError(code, ERROR_MEANINGS[code]);
}

type ExplainedErrors = { readonly [C in ErrorCode]: (typeof ERRORS)[C] & { readonly means: string } };

/**
 * For each error code: its HTTP `status`, whether a `retry` may succeed, and what it `means`.
 * @privateRemarks The PURE annotation lets bundlers leave it out of pages that do not use it.
 */
export const EXPLAINED_ERRORS: ExplainedErrors = /* @__PURE__ */ explainErrors();

function explainErrors(): ExplainedErrors {
  const codes = Object.keys(ERRORS) as ErrorCode[];
  return Object.fromEntries(
    codes.map((code) => [code, { ...ERRORS[code], means: ERROR_MEANINGS[code] }]),
  ) as ExplainedErrors;
}
