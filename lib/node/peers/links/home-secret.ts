/**
 * The secret of nodes that were given none. It is in a private file in the home of their system user, so that the nodes of
 * one user on one machine can join each other, and nobody else can.
 */
import { randomBytes, randomUUID } from 'node:crypto';
import { existsSync, linkSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';

const FILE = '.halod-secret';
const SECRET_BYTES = 32;

/** Without a usable file, the secret is the process's own, and `onUnshared` says why. */
export function homeSecret(onUnshared: (why: string) => void): Uint8Array {
  try {
    const path = join(/* turbopackIgnore: true */ homedir(), FILE);
    if (!existsSync(path)) create(path);
    const secret = Buffer.from(readFileSync(path, 'utf8').trim(), 'hex');
    if (secret.length !== SECRET_BYTES) throw new Error(`${path} is damaged; delete it, and restart all nodes`);
    return secret;
  } catch (error) {
    onUnshared((error as Error).message);
    return SECRET_OF_PROCESS;
  }
}

const SECRET_OF_PROCESS = randomBytes(SECRET_BYTES);

/** Several nodes may start together. A link appears with its whole content, and only for the first of them. */
function create(path: string): void {
  const draft = `${path}.${randomUUID()}`;
  try {
    writeFileSync(draft, `${randomBytes(SECRET_BYTES).toString('hex')}\n`, { mode: 0o600, flush: true });
    linkSync(draft, path);
  } catch (error) {
    if (!existsSync(path)) throw error;
  } finally {
    rmSync(draft, { force: true });
  }
}
