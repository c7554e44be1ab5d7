/** The headers and query parameters with which a client opens a WebSocket. */
import type { IncomingMessage } from 'node:http';
import type { DirectUrlOf } from '../../core/session/types.js';
import type { Subprotocol } from '../../wire/client.js';
import type { Credentials } from '../auth/authenticator.js';

export interface UpgradeRequest extends Credentials {
  /** null unless an app identifies clients by it. */
  readonly request: IncomingMessage | null;
  readonly subprotocol: Subprotocol;
  /** The client need not send `connect`: the request has a token or key or, if none is required, a user or channels. */
  readonly isIdentified: boolean;
  /** This node must serve the client itself, not redirect it. */
  readonly relay: boolean;
  readonly directUrlOf: DirectUrlOf | undefined;
  /** Where the client starts in its channels; `now` by default. */
  readonly after: string | undefined;
  /** The client need not send `subscribe` for these. */
  readonly channels: readonly string[];
}
