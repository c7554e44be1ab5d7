/** How the core, which has no promises, answers a call that may take time. */
import type { ErrorBody, HalodError } from '../../base/errors.js';

export interface FailedResult {
  readonly ok: false;
  readonly error: ErrorBody;
}

export type ResultCallback<T> = (result: { readonly ok: true; readonly value: T } | FailedResult) => void;

export function failure(error: HalodError): FailedResult {
  return { ok: false, error: error.toBody() };
}
