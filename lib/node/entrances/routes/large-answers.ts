/**
 * Lets large answers be built one at a time. An answer counts towards `--client-memory` only once it is written, so a
 * crowd that built its answers together would be beyond every limit.
 */
import type { ServerResponse } from 'node:http';
import { setImmediate as nextLoop } from 'node:timers/promises';
import { HalodError } from '../../../base/errors.js';
import { TIMEOUTS } from '../../../base/timeouts.js';

export class LargeAnswers {
  #last: Promise<unknown> = Promise.resolve();

  /** Calls `answer` after all earlier ones, unless its client has left. @throws HalodError `timeout` */
  take(response: ServerResponse, answer: () => Promise<unknown>): Promise<unknown> {
    const giveUpAt = performance.now() + TIMEOUTS.queuedReadMs;
    const answered = this.#last.then(() => {
      if (performance.now() > giveUpAt)
        throw new HalodError('timeout', 'too many large states are being read; try again');
      return response.destroyed ? undefined : answer();
    });
    // the connections that the limit closes free their memory only in the next round of the event loop
    this.#last = answered.catch(() => undefined).then(() => nextLoop());
    return answered;
  }
}
