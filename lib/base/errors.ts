/**
 * Every error that a user, an app or a client can get, with its HTTP status and whether the same call may succeed later.
 * The meanings are in error-meanings.ts, because browsers need not load them.
 */

export const ERRORS = {
  'bad-request': { status: 400, retry: false },
  'bad-json': { status: 400, retry: false },
  'bad-channel': { status: 400, retry: false },
  'bad-position': { status: 400, retry: false },
  'bad-id': { status: 400, retry: false },
  unauthorized: { status: 401, retry: false },
  forbidden: { status: 403, retry: false },
  refused: { status: 422, retry: false },
  'not-found': { status: 404, retry: false },
  'method-not-allowed': { status: 405, retry: false },
  'not-acceptable': { status: 406, retry: false },
  gap: { status: 410, retry: false },
  'too-large': { status: 413, retry: false },
  'unsupported-media-type': { status: 415, retry: false },
  order: { status: 409, retry: true },
  ended: { status: 409, retry: false },
  deleted: { status: 409, retry: false },
  exists: { status: 409, retry: false },
  'keys-full': { status: 409, retry: false },
  'lease-lost': { status: 409, retry: false },
  'not-upgraded': { status: 409, retry: false },
  aborted: { status: 409, retry: false },
  'publisher-unknown': { status: 409, retry: false },
  'too-many': { status: 429, retry: true },
  internal: { status: 500, retry: true },
  copies: { status: 503, retry: true },
  moved: { status: 503, retry: true },
  draining: { status: 503, retry: true },
  starting: { status: 503, retry: true },
  unavailable: { status: 503, retry: true },
  overloaded: { status: 503, retry: true },
  timeout: { status: 504, retry: true },
  unknown: { status: 504, retry: false },
} as const satisfies Record<string, { status: number; retry: boolean }>;

/** The code of an error. Later releases may add codes, so give a `switch` over them a `default`. */
export type ErrorCode = keyof typeof ERRORS;

/**
 * WebSocket close codes. 43xx: connect again, or to another node. `slow`, `tooMany` and 45xx: retry later. Other 44xx: do not
 * retry unchanged.
 */
export const CLOSE = {
  normal: 1000,
  goingAway: 1001,
  redirect: 4301,
  moved: 4302,
  badFrame: 4400,
  unauthorized: 4401,
  forbidden: 4403,
  slow: 4408,
  tooLarge: 4413,
  tooMany: 4429,
  internal: 4500,
  draining: 4503,
  timeout: 4504,
} as const;

/** The code that a socket reports if it ended without a close frame (RFC 6455). It is never sent. */
export const CLOSED_ABNORMALLY = 1006;

/** An error as plain JSON, as it appears in HTTP responses and in the results of a batch. */
export interface ErrorBody {
  /** What went wrong, for programs. */
  readonly code: ErrorCode;
  /** What went wrong, for people. */
  readonly message: string;
  /** Whether the same call may succeed later. */
  readonly retry: boolean;
  /** A special case of `code`, for client libraries. Most errors have none, and later releases may add more. */
  readonly subcode?: 'app-timeout' | 'claim-in-doubt' | 'needs-api-key' | 'other-user';
}

export type ErrorSubcode = NonNullable<ErrorBody['subcode']>;

/** Another node sent something that cannot be read. The link to it is closed. */
export class MalformedFrame extends Error {
  override readonly name = 'MalformedFrame';
}

/**
 * The error with which halod's methods throw or reject.
 * @example
 * ```ts
 * import { HalodError } from 'halod/client';
 *
 * try {
 *   await client.publish('seats', 'alice', { key: '12A', ifAbsent: true });
 * } catch (error) {
 *   if (error instanceof HalodError && error.code === 'exists') console.log('The seat is taken');
 *   else throw error;
 * }
 * ```
 */
export class HalodError extends Error {
  /** The name of the class. */
  override readonly name = 'HalodError';
  /** What went wrong. Compare this, and not the message. */
  readonly code: ErrorCode;

  /** Creates an error, for example to throw it from `onPublish`. */
  constructor(code: ErrorCode, message: string = code) {
    super(message);
    this.code = code;
  }

  /**
   * Makes `instanceof` also true for the errors of another copy of halod, such as one in a bundle.
   * @internal
   */
  static override [Symbol.hasInstance](value: unknown): boolean {
    // biome-ignore-start lint/complexity/noThisInStatic: subclasses inherit this method, and keep the usual test
    return (
      super[Symbol.hasInstance](value) ||
      (this === HalodError && (value as Error)?.name === 'HalodError' && !!(value as HalodError).toBody)
    );
    // biome-ignore-end lint/complexity/noThisInStatic: see above
  }

  /** The HTTP status that belongs to the code. */
  get status(): number {
    // a newer node may send a code that this release does not know
    return ERRORS[this.code]?.status ?? 500;
  }

  /** Whether the same call may succeed later. */
  get retry(): boolean {
    return ERRORS[this.code]?.retry ?? false;
  }

  /** Returns the error as plain JSON. */
  toBody(): ErrorBody {
    const { code, message, retry, subcode }: ErrorBody = this;
    return { code, message, retry, ...(subcode && { subcode }) };
  }
}

/** Gives the error a subcode, which `toBody` passes on. The subcode is not part of the public class. */
export function withSubcode(subcode: ErrorSubcode | undefined, error: HalodError): HalodError {
  return Object.assign(error, subcode && { subcode });
}
