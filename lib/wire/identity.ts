/**
 * What identifies a message in its channel, on nodes and in clients: its user and its id, from one clearing of the channel to the
 * next. The name of a publisher counts only with its user too, because others could publish under a name that they see.
 */

/** `name`: the id of a message, or a publisher. The app itself has no user. */
export function identityOf(user: string | undefined, name: string): string {
  // no name has a line break
  return user ? `${name}\n${user}` : name;
}
