/**
 * What identifies a message in its channel, on nodes and in clients: its user and its id, until the channel's history is deleted.
 * A publisher's name is also scoped by user, because another user could otherwise publish under a name that they have seen.
 */

/** `name`: the id of a message, or a publisher. The app itself has no user. */
export function identityOf(user: string | undefined, name: string): string {
  // no name has a line break
  return user ? `${name}\n${user}` : name;
}
