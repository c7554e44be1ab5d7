/** Logs the calls that only the API key itself may make, because they destroy data, copy all of it, or take access away. */
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { HalodError } from '../../../base/errors.js';
import { remember } from '../../../base/remember.js';

/** What an act applies to, with the names that the call uses. It never has a secret or the data of a message. */
export type ActTarget = Readonly<Record<string, unknown>>;

export interface AdminAct {
  readonly action:
    | 'backup'
    | 'delete-group'
    | 'delete-history'
    | 'delete-message'
    | 'disconnect'
    | 'drain'
    | 'forget'
    | 'kick'
    | 'reauthenticate'
    | 'refresh'
    | 'revoke'
    | 'unsubscribe';
  readonly target: ActTarget;
  /** The other end of the caller's connection, which may be a proxy. */
  readonly address: string;
  /** `ok`, or the code of an error. After a `timeout`, the act may still have taken effect. */
  readonly result: string;
}

/** After this time a backup is logged again, so that a caller cannot hide later downloads by reusing an id. */
const SAME_BACKUP_MS = 600_000;
const REMEMBERED_BACKUPS_MAX = 100;

export class AdminLog {
  /** When each recent backup was logged, by its caller's address and its id. */
  readonly #backupLoggedAt = new Map<string, number>();
  readonly #write: (act: AdminAct) => void;

  constructor(write: (act: AdminAct) => void) {
    this.#write = write;
  }

  /** For an act that takes long, and is therefore logged when it begins. */
  onBegin(action: AdminAct['action'], caller: Duplex): void {
    this.#write({ action, target: {}, address: addressOf(caller), result: 'ok' });
  }

  /** `halod backup` reads each node several times. Its requests carry the same `id`, and only the first is logged. */
  onBackup(caller: Duplex, id: string | undefined, now: number): void {
    if (id !== undefined) {
      const key = `${addressOf(caller)} ${id}`;
      const loggedAt = this.#backupLoggedAt.get(key);
      if (loggedAt !== undefined && now - loggedAt < SAME_BACKUP_MS) return;
      remember(this.#backupLoggedAt, key, now, REMEMBERED_BACKUPS_MAX);
    }
    this.onBegin('backup', caller);
  }

  /** Logs the act when `outcome` settles, and passes that on. */
  async track<T>(action: AdminAct['action'], target: ActTarget, caller: Duplex, outcome: Promise<T>): Promise<T> {
    // a socket forgets the address when it closes
    const act = { action, target, address: addressOf(caller) };
    try {
      const value = await outcome;
      this.#write({ ...act, result: 'ok' });
      return value;
    } catch (error) {
      const { code, status } = error instanceof HalodError ? error : new HalodError('internal');
      // a call that is refused with 4xx has done nothing, and its target may be any text of any length
      if (status >= 500) this.#write({ ...act, result: code });
      throw error;
    }
  }
}

export function describeAct({ action, target, address, result }: AdminAct): string {
  const fields = Object.entries(target).map(([name, value]) => ` ${name}=${JSON.stringify(value)}`);
  return `${action}${fields.join('')} from ${address}: ${result}`;
}

function addressOf(caller: Duplex): string {
  return (caller as Socket).remoteAddress?.replace(/^::ffff:/, '') ?? 'unknown';
}
