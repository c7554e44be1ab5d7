/** The codes of Centrifugo's protocol, and which of them stands for each of halod's errors. */
import { CLOSE, type ErrorBody, type ErrorCode } from '../../../../base/errors.js';

/** Refuses one command. Clients repeat a `temporary` one by themselves. */
export interface ReplyError {
  readonly code: number;
  readonly message: string;
  readonly temporary?: true;
}

export const ERROR = {
  internal: { code: 100, message: 'internal server error', temporary: true },
  unauthorized: { code: 101, message: 'unauthorized' },
  permissionDenied: { code: 103, message: 'permission denied' },
  methodNotFound: { code: 104, message: 'method not found' },
  alreadySubscribed: { code: 105, message: 'already subscribed' },
  limitExceeded: { code: 106, message: 'limit exceeded' },
  badRequest: { code: 107, message: 'bad request' },
  notAvailable: { code: 108, message: 'not available' },
  tokenExpired: { code: 109, message: 'token expired' },
  tooManyRequests: { code: 111, message: 'too many requests', temporary: true },
  unrecoverablePosition: { code: 112, message: 'unrecoverable position' },
} as const satisfies Record<string, ReplyError>;

/** Codes for errors that Centrifugo has no equivalent of. Its protocol reserves 400 to 1999 for applications. */
const CUSTOM_CODES: Partial<Record<ErrorCode, number>> = { refused: 422, ended: 409 };

const ERROR_OF: Partial<Record<ErrorCode, ReplyError>> = {
  'bad-request': ERROR.badRequest,
  'bad-json': ERROR.badRequest,
  'bad-channel': ERROR.badRequest,
  'bad-position': ERROR.badRequest,
  'bad-id': ERROR.badRequest,
  unauthorized: ERROR.permissionDenied,
  forbidden: ERROR.permissionDenied,
  'not-acceptable': ERROR.notAvailable,
  gap: ERROR.unrecoverablePosition,
  'too-large': ERROR.limitExceeded,
  'too-many': ERROR.tooManyRequests,
};

type Refusal = Pick<ErrorBody, 'code' | 'message'>;

function plainErrorOf({ code, message }: Refusal): ReplyError {
  const custom = CUSTOM_CODES[code];
  return custom === undefined ? (ERROR_OF[code] ?? ERROR.internal) : { code: custom, message };
}

/** Libraries check only the code, so halod's reason can be appended to Centrifugo's message. */
export function explainedErrorOf(refusal: Refusal): ReplyError {
  const error = plainErrorOf(refusal);
  return { ...error, message: `${error.message}: ${refusal.message}` };
}

/** Centrifugo has one code for all faults of a server, so only the reason distinguishes an outage from a bug. */
export function errorOf(refusal: Refusal): ReplyError {
  const error = plainErrorOf(refusal);
  return error === ERROR.internal && refusal.code !== 'internal' ? explainedErrorOf(refusal) : error;
}

export interface EndReason {
  readonly code: number;
  readonly reason: string;
}

/** Close codes. Clients connect again after those below 3500. */
export const DISCONNECT = {
  shutdown: { code: 3001, reason: 'shutdown' },
  serverError: { code: 3004, reason: 'internal server error' },
  /** Centrifugo sends 3502, after which a client on a slow network would never connect again. */
  stale: { code: 3004, reason: 'no valid connect command in time' },
  expired: { code: 3005, reason: 'connection expired' },
  subscriptionExpired: { code: 3006, reason: 'subscription expired' },
  slow: { code: 3008, reason: 'slow' },
  insufficientState: { code: 3010, reason: 'insufficient state' },
  tooManyRequests: { code: 3013, reason: 'too many requests' },
  invalidToken: { code: 3500, reason: 'invalid token' },
  badRequest: { code: 3501, reason: 'bad request' },
  forced: { code: 3503, reason: 'force disconnect' },
  notAvailable: { code: 3508, reason: 'not available' },
} as const satisfies Record<string, EndReason>;

const DISCONNECT_OF: Readonly<Record<number, EndReason>> = {
  [CLOSE.badFrame]: DISCONNECT.badRequest,
  [CLOSE.tooLarge]: DISCONNECT.badRequest,
  [CLOSE.unauthorized]: DISCONNECT.expired,
  [CLOSE.forbidden]: DISCONNECT.forced,
  [CLOSE.slow]: DISCONNECT.slow,
  [CLOSE.tooMany]: DISCONNECT.tooManyRequests,
  [CLOSE.draining]: DISCONNECT.shutdown,
};

export function disconnectOf(halodCloseCode: number): EndReason {
  return DISCONNECT_OF[halodCloseCode] ?? DISCONNECT.serverError;
}

/** Clients subscribe again after the codes from 2500. */
export const UNSUBSCRIBE = {
  server: { code: 2000, reason: 'server unsubscribe' },
  insufficientState: { code: 2500, reason: 'insufficient state' },
  expired: { code: 2501, reason: 'subscription expired' },
} as const satisfies Record<string, EndReason>;
