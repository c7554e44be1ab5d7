/**
 * Errors of commands, and their exit codes. An error is printed as one line with its code on stderr, or with --json as one JSON
 * object on stdout. If DEBUG is set, unexpected errors also show their stack trace.
 */
import { HalodError } from '../wire/errors.js';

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

  constructor(code: string, message: string, retry = false) {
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
  if (error instanceof UsageError)
    return { exitCode: EXIT.usage, code: error.code, message: error.message, retry: false };
  if (error instanceof CommandError || error instanceof HalodError) {
    const lacksKey = error.code === 'unauthorized' && /API key(?: or a token is missing)?$/.test(error.message);
    const message = lacksKey
      ? `${error.message}; give it with --api-key, --api-key-file or HALOD_API_KEY`
      : error.message;
    return { exitCode: EXIT.failed, code: error.code, message, retry: error.retry };
  }
  if (!(error instanceof Error))
    return { exitCode: EXIT.failed, code: 'internal', message: String(error), retry: false };
  const code = (error as { code?: unknown }).code;
  switch (code) {
    case 'bad-option':
      return { exitCode: EXIT.usage, code, message: error.message, retry: false };
    case 'EADDRINUSE':
      return {
        exitCode: EXIT.usage,
        code: 'port-taken',
        message: `${addressOf(error)} is already in use; choose another port`,
        retry: false,
      };
    case 'history-failed':
      return { exitCode: EXIT.failed, code, message: error.message, retry: false };
    case 'EACCES':
    case 'EADDRNOTAVAIL':
      return { exitCode: EXIT.usage, code: 'bad-address', message: error.message, retry: false };
  }
  // Codes of lower-case words and dashes come from halod itself. All that are not handled above mean that an argument is wrong.
  if (typeof code === 'string' && /^[a-z][a-z-]*$/.test(code)) {
    return { exitCode: EXIT.usage, code, message: error.message, retry: false };
  }
  return {
    exitCode: EXIT.failed,
    code: typeof code === 'string' ? code : 'internal',
    message: error.message,
    retry: false,
    stack: error.stack,
  };
}

function addressOf(error: Error): string {
  const { address, port } = error as { address?: string; port?: number };
  return port === undefined ? 'the port' : `${address ?? 'port'}:${port}`;
}
