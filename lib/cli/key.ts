/** `halod key`: derives a limited key from the API key, without asking a node. */

import { HalodError } from '../base/errors.js';
import { claimOf, deriveKey } from '../node/access/auth/limited-key.js';
import { UsageError } from './failure.js';
import { printJson, printLine } from './output.js';

/** A channel's name may contain commas, so a list is refused instead of split, which could grant more than was meant. */
const LIST_OF_RIGHTS = /,\s*(?:(?:publish|read|group):|(?:metrics|inspect)$)/;

interface KeyOptions {
  readonly apiKey?: string;
  readonly allow: readonly string[];
  readonly json?: true;
}

export async function runKey({ apiKey, allow, json }: KeyOptions): Promise<void> {
  if (!apiKey) throw new UsageError('--api-key or --api-key-file is missing; use the same key as the nodes');
  const isLimited = claimOf(apiKey) !== undefined;
  if (isLimited) throw new UsageError("--api-key: this is a limited key; only the nodes' API key can make keys");
  if (allow.some((right) => LIST_OF_RIGHTS.test(right)))
    throw new UsageError("--allow: give each right as its own argument, as in --allow 'publish:a:*' 'read:a:*'");
  try {
    const key = deriveKey(apiKey, allow);
    if (json) printJson({ key, allow });
    else printLine(key);
  } catch (error) {
    throw error instanceof HalodError ? new UsageError(`--allow: ${error.message}`) : error;
  }
}
