/** How the core, which has no promises, answers a call that may take time. */
import type { ErrorBody } from '../../base/errors.js';

export type ResultCallback<T> = (
  result: { readonly ok: true; readonly value: T } | { readonly ok: false; readonly error: ErrorBody },
) => void;
