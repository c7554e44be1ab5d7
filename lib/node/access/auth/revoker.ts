/**
 * Revokes access, for HTTP calls and for the app in whose process the node runs. With `--data` a revocation is on disk
 * before the caller gets an answer, and survives a restart of the whole cluster.
 */

import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { checkNames } from '../../../base/nearest.js';
import { duration, YEAR } from '../../../config/kinds.js';
import { readTime } from '../../../config/time.js';
import { readValue } from '../../../config/values.js';
import { ALL_USERS, type RevocationRequest } from '../../../core/clients/access/revocations.js';
import type { RevocationResult } from '../../../core/clients/access/spread.js';
import type { Core } from '../../../core/core.js';
import { checkChannel, checkName, checkUser } from '../../../wire/names.js';
import { IF_LOGGED_OUT, type Revocation } from '../../../wire/peer/revocations.js';
import { WriteRetry } from '../../disk/write-retry.js';
import { held } from '../../process/core-queries.js';
import { RevocationFile } from './revocation-file.js';

/** The options of `node.kick`. */
export interface KickOptions {
  /**
   * Keeps the user out for this long, even with a newer token: seconds, or a text such as `10m`. 0 ends an earlier ban. In every
   * case, access that was granted before this kick is revoked.
   */
  readonly for?: number | string;
}

/** The tokens to revoke: one by its id (`jti`), all of a user, or those of all users. */
export interface RevokeOptions {
  /** Revokes the token that has this `jti`. */
  readonly id?: string;
  /** Revokes this user's tokens. Give `before` alone to revoke the tokens of all users. */
  readonly user?: string;
  /**
   * Revokes tokens issued until this time: seconds since 1970 as in a token, milliseconds, a Date, or a text such as
   * `2026-12-31T12:00Z`. The default is now.
   */
  readonly before?: number | string | Date;
}

/** The result of `node.revoke`. */
export interface RevokeResult extends RevocationResult {
  /** The time that the node understood as `before`, in ISO 8601, if the call had that option. If a future time is in force, it is that time. */
  readonly before?: string;
}

const REVOKE_OPTIONS = ['id', 'user', 'before'] as const;

export interface RevokerPorts {
  core(): Core;
  /** The core's monotonic clock, in milliseconds. */
  now(): number;
  warn(text: string): void;
}

export class Revoker {
  readonly #ports: RevokerPorts;
  /** null without `--data`. */
  #file: RevocationFile | null = null;
  /** The revocations for a new core: those in the file or, if the core is recreated in this process, those of the last one. */
  #toRestore: readonly Revocation[] = [];
  #saving: Promise<void> | undefined;
  readonly #retry = new WriteRetry(() => this.#save());

  constructor(ports: RevokerPorts) {
    this.#ports = ports;
  }

  /** `directory` is '' without `--data`. @throws Error if the revocations cannot be read */
  async open(directory: string): Promise<void> {
    if (directory === '') return;
    this.#file = new RevocationFile(directory, () => this.#ports.core().revocations.all);
    this.#toRestore = await this.#file.read();
  }

  restore(core: Core): void {
    core.revocations.merge(this.#toRestore);
    this.#warnOfLockout(ALL_USERS);
  }

  /** Called when this node or another one has revoked something. */
  onChange(): void {
    this.#toRestore = this.#ports.core().revocations.all;
    this.#warnOfLockout(ALL_USERS);
    this.#save();
  }

  /** Resolves when all revocations are on disk, or a last attempt has failed. */
  async close(): Promise<void> {
    await this.#saving;
    this.#retry.close();
    await this.#saving;
  }

  #save(): void {
    this.#saving = this.#file?.save().catch((error: Error) => {
      this.#ports.warn(`could not write revocations to --data: ${error.message}`);
      this.#retry.schedule();
    });
  }

  async disconnect(user: string): Promise<RevocationResult> {
    return this.#revoke({ kind: 'disconnect', subject: readUser(user) });
  }

  /** Asks the app again who each of the user's clients is. */
  async reauthenticate(user: string): Promise<RevocationResult> {
    return this.#revoke({ kind: 'disconnect', subject: readUser(user), channel: IF_LOGGED_OUT });
  }

  /** Asks the app again what the user may do. */
  async refresh(user: string): Promise<RevocationResult> {
    return this.#revoke({ kind: 'refresh', subject: readUser(user) });
  }

  async kick(user: string, channel: string, options: KickOptions = {}): Promise<RevocationResult> {
    checkOptions(options, ['for']);
    checkChannel(channel);
    if (channel === `@${readUser(user)}`) {
      throw new HalodError(
        'bad-request',
        'a user can always read its own channel; disconnect the user or revoke its tokens instead',
      );
    }
    const until = options.for === undefined ? {} : { until: Date.now() + readDurationMs(options.for) };
    return this.#revoke({ kind: 'kick', subject: user, channel, ...until });
  }

  async revoke(tokens: RevokeOptions): Promise<RevokeResult> {
    checkOptions(tokens, REVOKE_OPTIONS);
    const { id, user, before } = tokens;
    if (id !== undefined) {
      if (user !== undefined || before !== undefined)
        throw new HalodError('bad-request', 'a token id cannot be combined with user or before');
      checkName(id, LIMITS.revokedNameBytesMax, 'bad-request', 'a token id');
      return this.#revoke({ kind: 'token', subject: id });
    }
    if (user === undefined && before === undefined) {
      throw new HalodError('bad-request', 'say which tokens to revoke: with id, user or before');
    }
    const lost = REVOKE_OPTIONS.find((name) => name in tokens && tokens[name] === undefined);
    if (lost !== undefined)
      throw new HalodError('bad-request', `${lost} is undefined; to revoke more tokens, leave it out`);
    const subject = user === undefined ? ALL_USERS : readUser(user);
    if (before === undefined) return this.#revoke({ kind: 'user', subject });
    const time = readTime(before, 'before', Date.now());
    const result = await this.#revoke({ kind: 'user', subject, before: time });
    this.#warnOfLockout(subject);
    const inForce = this.#ports.core().revocations.lockedOutUntil(subject) ?? time;
    return { ...result, before: new Date(inForce).toISOString() };
  }

  #warnOfLockout(subject: string): void {
    const until = this.#ports.core().revocations.lockedOutUntil(subject);
    if (until !== null) this.#ports.warn(describeLockout(subject, until));
  }

  async #revoke(request: RevocationRequest): Promise<RevocationResult> {
    const { core, now } = this.#ports;
    let answer!: (result: RevocationResult) => void;
    const result = new Promise<RevocationResult>((resolve) => (answer = resolve));
    // `revoke` may throw. In the promise's executor, that would be an unhandled rejection while the file is written.
    core().revoke(request, answer, now());
    await this.#file?.save().catch((error: Error) => {
      const why = `the revocation applies, but this node could not store it, so a restart may undo it: ${error.message}`;
      throw new HalodError('unavailable', why);
    });
    return held(core(), result);
  }
}

export function describeLockout(user: string, until: number): string {
  const why = `until ${new Date(until).toISOString()}, because a revocation also covers tokens that are issued up to then`;
  if (user !== ALL_USERS) return `the user ${JSON.stringify(user)} is locked out ${why}`;
  return `all users are locked out ${why}; to end this, revoke again with the current time`;
}

/** An unknown option is refused, because its caller may expect it to narrow the call. */
function checkOptions(options: unknown, known: readonly string[]): void {
  if (typeof options !== 'object' || options === null)
    throw new HalodError('bad-request', `the options must be an object with ${known.join(', ')}`);
  checkNames('option', Object.keys(options), known);
}

function readUser(user: unknown): string {
  if (user === undefined || user === null || user === '') throw new HalodError('bad-request', 'a user is missing');
  if (typeof user !== 'string') throw new HalodError('bad-request', 'user must be a string');
  return checkUser(user);
}

/** @throws HalodError */
function readDurationMs(value: number | string): number {
  try {
    return readValue({ kind: duration(0, YEAR) }, value, 'for') as number;
  } catch (error) {
    throw new HalodError('bad-request', (error as Error).message);
  }
}
