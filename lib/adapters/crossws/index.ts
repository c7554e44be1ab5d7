/**
 * `import { createSync } from 'halod/crossws'`: messages that a peer publishes at one crossws server reach the subscribers at all
 * servers.
 */
import type { SyncAdapter, SyncMessage } from 'crossws/sync';
import { HalodError, type Node } from '../../index.js';
import { checkVersions } from '../../libraries/versions.js';
import { positionNow } from '../position-now.js';
import { privateName } from '../private-name.js';
import { hasLoneSurrogate, ValueChannel } from '../value-channel.js';

checkVersions('crossws');

/** The options of `createSync`. */
export interface SyncOptions {
  /** Servers with the same channel reach each other. Default: `crossws`. */
  readonly channel?: string;
}

type Sent = readonly [from: string, SyncMessage];

/**
 * Creates a sync adapter for crossws, so that a message published at one server reaches the subscribers at all servers.
 * @example
 * ```ts
 * import crossws from 'crossws/adapters/node';
 * import { createSync } from 'halod/crossws';
 *
 * const ws = crossws({ sync: createSync(node, { channel: 'my-app' }) });
 * ```
 */
export function createSync(node: Node, { channel = 'crossws' }: SyncOptions = {}): SyncAdapter {
  return ({ id }) => {
    const messages = new ValueChannel<Sent>(node, channel);
    let isClosed = false;
    return {
      async subscribe(deliver) {
        // crossws admits peers without waiting for this subscription. `after: 'now'` would start only once it is
        // active, and miss what is published meanwhile. `positionNow` looks up the position at the moment of the call,
        // however late it resolves.
        const after = await positionNow(node, privateName(channel));
        if (isClosed) return;
        const onValue = ([from, message]: Sent): void => {
          // subscribers of this server already have the message
          if (from !== id) deliver(message);
        };
        await messages.listen(onValue, { after });
      },
      async publish(message) {
        // UTF-8 would change the name, so other servers would deliver the message to the wrong peers
        if (hasLoneSurrogate(`${message.namespace} ${message.topic}`))
          throw new HalodError('bad-request', 'a topic or namespace must not contain half of a surrogate pair');
        await messages.send([id, message]);
      },
      close() {
        isClosed = true;
        messages.close();
      },
    };
  };
}
