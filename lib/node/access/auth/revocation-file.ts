/** Stores all revocations in the directory of `--data`, so that they survive a restart of the whole cluster. */
import { join } from 'node:path';
import { LIMITS } from '../../../base/limits.js';
import { OptionError } from '../../../config/options.js';
import { decodeRevocations, encodeRevocations, type Revocation } from '../../../wire/peer/revocations.js';
import { REVOCATIONS_FILE, readTextIfThere, writeAtomically } from '../../disk/directory.js';

/**
 * Merges lists, keeping the newest revocation for each kind, subject and channel. Above the limit, those that expire
 * last are kept. Expired ones stay, because the clock of the machine that makes or restores a backup may be wrong.
 */
export function joinRevocations(lists: readonly (readonly Revocation[])[]): Revocation[] {
  const oldestFirst = lists.flat().sort((a, b) => a.version - b.version || a.before - b.before || a.until - b.until);
  const newest = new Map(oldestFirst.map((item) => [`${item.kind}\n${item.subject}\n${item.channel}`, item]));
  return [...newest.values()].sort((a, b) => b.expiresAt - a.expiresAt).slice(0, LIMITS.revocationsMax);
}

export class RevocationFile {
  readonly #directory: string;
  readonly #revocations: () => readonly Revocation[];
  #writing: Promise<void> = Promise.resolve();
  /** The write that starts when the current one has ended. */
  #nextWrite: Promise<void> | null = null;

  /** `revocations` returns all that are in force. */
  constructor(directory: string, revocations: () => readonly Revocation[]) {
    this.#directory = directory;
    this.#revocations = revocations;
  }

  /** @throws Error if the file exists but cannot be read */
  async read(): Promise<readonly Revocation[]> {
    const path = join(this.#directory, REVOCATIONS_FILE);
    const text = await readTextIfThere(path);
    if (text === null) return [];
    try {
      const message = decodeRevocations(JSON.parse(text));
      if (message.type !== 'revocations') throw new Error('not a list of revocations');
      return message.items;
    } catch (error) {
      const why = `${path} is damaged (${(error as Error).message}), and without it revoked tokens would work again`;
      throw new OptionError('--data', `--data: ${why}; delete it to start anyway`);
    }
  }

  /** Resolves once all current revocations are on disk. */
  save(): Promise<void> {
    // all changes during the current write share the next one
    this.#nextWrite ??= this.#writing
      .catch(() => undefined)
      .then(() => {
        this.#nextWrite = null;
        this.#writing = this.#write();
        return this.#writing;
      });
    return this.#nextWrite;
  }

  async #write(): Promise<void> {
    // the file has the format of the message with which nodes exchange revocations
    const message = encodeRevocations({ type: 'revocations', req: 0, wantsYours: false, items: this.#revocations() });
    await writeAtomically(join(this.#directory, REVOCATIONS_FILE), JSON.stringify(message), 0o600);
  }
}
