/**
 * What a client asks before it reads over HTTP. The questions use the path of the stream or poll itself, because a
 * proxy may pass on no other.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { NodeOptions } from '../../../config/options.js';
import type { Core } from '../../../core/core.js';
import type { ServerMessage } from '../../../wire/messages.js';
import { hash32 } from '../../../wire/slot.js';
import type { Access, Authenticator } from '../../access/auth/authenticator.js';
import type { Authorizer } from '../../access/auth/authorizer.js';
import { raisedMessageSize } from '../../peers/settings/message-size.js';
import type { CoreAccess } from '../../process/core-queries.js';
import type { DirectUrls } from '../http/direct-urls.js';
import { sendJson } from '../http/respond.js';
import { checkNotDraining, checkServing } from '../pipeline/serving.js';

export interface HelloContext extends CoreAccess {
  readonly options: NodeOptions;
  readonly authenticator: Authenticator;
  readonly authorizer: Authorizer;
  readonly directUrls: DirectUrls | null;
}

/**
 * `hello=node`: says whether the page should send its cookies. A browser discards the answer if the page sends cookies
 * that the node has not allowed.
 */
export function describeNode(response: ServerResponse, { authorizer, core, options }: HelloContext): void {
  const cookies = authorizer.authenticates && response.hasHeader('access-control-allow-credentials');
  // lets a page of another origin see whether it uses HTTP/2, and so need not save connections
  response.setHeader('timing-allow-origin', '*');
  const failed = options.relay ? digestOfFailed(core) : undefined;
  sendJson(response, 200, JSON.stringify({ cookies, failed, messageSize: raisedMessageSize(options) }));
}

/**
 * Behind a load balancer, a client cannot ping the node that has its request. So every node returns this digest, which
 * changes when a node fails.
 */
function digestOfFailed({ membership }: Core): string | undefined {
  const failed = membership.members().filter(({ state }) => state === 'failed');
  const names = failed.map(({ id, record }) => `${id} ${record.incarnation}`);
  return names.length === 0 ? undefined : hash32(names.sort().join(), 0).toString(36);
}

/** `hello=user`: who the client is, and where it should go if this node dies. @throws HalodError */
export function describeUser(request: IncomingMessage, access: Access, context: HelloContext): string {
  checkServing(context);
  checkNotDraining(context);
  // A session is opened and closed at once, only for the fallback nodes in its `connected` message. These defaults
  // apply if it is not admitted immediately.
  let fallbacks = { next: [] as readonly string[], spreadMs: 0 };
  const send = (message: ServerMessage): void => {
    if (message.type === 'connected') fallbacks = { next: message.next, spreadMs: message.spreadMs };
  };
  const { user, grants, firstConnectedAt } = access;
  const directUrlOf = context.directUrls?.for(request);
  // without a user, the session reads no channel
  const session = { user: '', grants, firstConnectedAt, relay: true, movable: false, hidden: true, directUrlOf };
  context.core.openSession({ send, entry() {}, close() {} }, session, context.now()).onClosed(context.now());
  return JSON.stringify({ user, ...fallbacks, keys: true, messageSize: raisedMessageSize(context.options) });
}
