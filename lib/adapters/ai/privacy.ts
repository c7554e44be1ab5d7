/** A rule such as `authorize: () => true` would open every chat. A page therefore asks nothing until it has seen that chats are private. */
import type { Client } from '../../client/browser.js';
import { codeOf } from './format.js';

/** It looks like a chat, but no user's name is escaped to `%`. Nodes do not warn when they refuse it. */
const NOBODYS_CHAT = 'ai:%:chat:check';

const checked = new WeakSet<Client>();

/** @throws Error unless the nodes deny this client both reading and stopping a chat that is not its own */
export async function checkPrivacy(client: Client): Promise<void> {
  if (checked.has(client)) return;
  const attempts = [client.history(NOBODYS_CHAT, { limit: 1 }), client.publish(NOBODYS_CHAT, 0, { keep: false })];
  for (const result of await Promise.allSettled(attempts)) {
    if (result.status === 'fulfilled')
      throw new Error(
        "the nodes let users reach each other's chats; in authorize or in tokens, allow only chatPrefix(user) of the channels ai:*",
      );
    if (codeOf(result.reason) !== 'forbidden') throw result.reason;
  }
  checked.add(client);
}
