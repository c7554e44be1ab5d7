/** `halod key`: derives a limited key from the API key, without asking a node. */

import { HalodError } from '../base/errors.js';
import { claimOf, deriveKey } from '../node/auth/limited-key.js';
import { UsageError } from './failure.js';
import { printJson, printLine } from './output.js';

interface KeyOptions {
  readonly apiKey?: string;
  readonly allow: readonly string[];
  readonly json?: true;
}

export async function runKey({ apiKey, allow, json }: KeyOptions): Promise<void> {
  if (!apiKey) throw new UsageError('--api-key or --api-key-file is missing; use the same key as the nodes');
  const isLimited = claimOf(apiKey) !== undefined;
  if (isLimited) throw new UsageError("--api-key: this is a limited key; only the nodes' API key can make keys");
  try {
    const key = deriveKey(apiKey, allow);
    if (json) printJson({ key, allow });
    else printLine(key);
  } catch (error) {
    throw error instanceof HalodError ? new UsageError(`--allow: ${error.message}`) : error;
  }
}
