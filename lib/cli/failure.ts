/**
 * Errors of commands, and their exit codes. An error is printed as one line with its code on stderr, or with --json as one JSON
 * object on stdout. If DEBUG is set, unexpected errors also show their stack trace.
 */
import { isApiKeyMissing } from '../base/error-texts.js';
import { HalodError } from '../base/errors.js';

export const EXIT = { done: 0, failed: 1, usage: 2 } as const;

/** The command was used wrongly: an argument is missing, unknown or invalid. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
  readonly code: string;

  constructor(message: string, code = 'bad-usage') {
    super(message);
    this.code = code;
  }
}

/** The command was valid but failed. */
export class CommandError extends Error {
  override readonly name = 'CommandError';
  readonly code: string;
  /** Whether the same command may succeed later. */
  readonly retry: boolean;

  constructor(code: string, message: string, { retry = false } = {}) {
    super(message);
    this.code = code;
    this.retry = retry;
  }
}

export interface Failure {
  readonly exitCode: number;
  readonly code: string;
  readonly message: string;
  readonly retry: boolean;
  readonly stack?: string | undefined;
}

export function describeFailure(error: unknown): Failure {
  if (!(error instanceof Error)) return failed('internal', String(error));
  const { message } = error;
  if (error instanceof UsageError) return usage(error.code, message);
  if (error instanceof CommandError || error instanceof HalodError) {
    const advice = isApiKeyMissing(error) ? '; give it with --api-key, --api-key-file or HALOD_API_KEY' : '';
    return failed(error.code, message + advice, error.retry);
  }
  const code = 'code' in error && typeof error.code === 'string' ? error.code : undefined;
  if (code === 'EADDRINUSE') return usage('port-taken', `${addressOf(error)} is already in use; choose another port`);
  if (code === 'EACCES' || code === 'EADDRNOTAVAIL') return usage('bad-address', message);
  if (code === 'history-failed') return failed(code, message);
  // Lower-case codes, such as `bad-option`, are halod's own. Apart from those above, they all mean that an argument is wrong.
  if (code !== undefined && /^[a-z][a-z-]*$/.test(code)) return usage(code, message);
  return { ...failed(code ?? 'internal', message), stack: error.stack };
}

function usage(code: string, message: string): Failure {
  return { exitCode: EXIT.usage, code, message, retry: false };
}

function failed(code: string, message: string, retry = false): Failure {
  return { exitCode: EXIT.failed, code, message, retry };
}

function addressOf(error: Error): string {
  const { address, port } = error as { address?: string; port?: number };
  return port === undefined ? 'the port' : `${address ?? 'port'}:${port}`;
}
