/** Tells apart the errors that an app's callbacks throw: refusals, requests to retry, and accidents. */

type Thrown = { readonly retry?: unknown; readonly code?: unknown; readonly cause?: Thrown } | null | undefined;

const NETWORK_CODE =
  /^E(?:CONN(?:REFUSED|RESET|ABORTED)|(?:HOST|NET)(?:UNREACH|DOWN)|TIMEDOUT|PIPE|NOTFOUND|AI_AGAIN)$/;

export const RETRY_ADVICE = 'if the failure is temporary, throw an error with `retry: true`';

export function asksForRetry(error: unknown): boolean {
  return (error as Thrown)?.retry === true;
}

/** `fetch` and many database drivers give the system's error as `cause`. */
export function isNetworkError(error: unknown): boolean {
  return [error as Thrown, (error as Thrown)?.cause].some((each) => NETWORK_CODE.test(String(each?.code)));
}

/** Whether the error looks like a bug or an outage instead of a deliberate refusal. */
export function isAccident(error: unknown): boolean {
  return [TypeError, ReferenceError, SyntaxError].some((type) => error instanceof type) || isNetworkError(error);
}
