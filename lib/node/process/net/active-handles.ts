/** The servers and connections that this process already has. Node has no public way to list them. */
import { type Server, Socket } from 'node:net';

/**
 * The list lacks handles that are `unref`ed, and the servers of a worker of `node:cluster`. It is empty in a runtime that does not
 * have this undocumented function.
 */
export function activeHandles(): unknown[] {
  return (process as { _getActiveHandles?(): unknown[] })._getActiveHandles?.() ?? [];
}

/** For a server with TLS, these are the sockets below the encryption. */
export function connectionsOf(server: Server): Socket[] {
  return activeHandles().filter(
    (handle): handle is Socket => handle instanceof Socket && 'server' in handle && handle.server === server,
  );
}
