/**
 * The one rule for what an app's hooks throw. A refusal is deliberate: a `HalodError`, or an error with `retry: false`.
 * Anything else is the app's failure, which the client retries. Users only ever see the text of a `HalodError`.
 */
import { type ErrorCode, HalodError } from '../../../base/errors.js';
import { textOfThrown } from '../../../base/thrown.js';

export const REFUSED_BY_APP = 'refused by the application';

/** The error for the client. `refusal`: the code for an error with `retry: false`. */
export function errorOfHook(
  hook: string,
  thrown: unknown,
  refusal: ErrorCode,
  warn: (text: string) => void,
): HalodError {
  if (thrown instanceof HalodError) {
    if (thrown.toBody().subcode === 'app-timeout') warn(`${hook} failed, so the client tries again: ${thrown.message}`);
    return thrown;
  }
  if ((thrown as { retry?: unknown } | null | undefined)?.retry === false)
    return new HalodError(refusal, REFUSED_BY_APP);
  warn(`${hook} failed, so the client tries again: ${textOfThrown(thrown)}; to refuse instead, throw a HalodError`);
  return new HalodError('unavailable', 'the application could not decide; try again');
}
