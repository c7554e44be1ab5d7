/** Tests that need the git history, most of them to run the last release beside this one. */
import test from 'ava';
import type { testsThatNeed } from '../needs.js';
import { isInCheckout, LAST_RELEASE } from './releases.js';

/** Skipped without the history even under `CI`, because nothing can install that into an exported folder. */
export const testWithHistory: ReturnType<typeof testsThatNeed> = (title, body) => {
  if (isInCheckout(LAST_RELEASE)) test.serial(title, body);
  else test.serial.skip(`${title} (to run it: install git, and use a clone that has ${LAST_RELEASE.commit})`, body);
};
