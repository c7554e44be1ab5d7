/** halod's own protocol over WebSocket (docs/protocol.md). The session uses the same messages, so none is translated. */
import type { IncomingMessage } from 'node:http';
import { type ErrorBody, HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { type MessageHandler, readJsonFrame } from '../../../wire/client/codec-json.js';
import { readMsgpackFrame } from '../../../wire/client/codec-msgpack.js';
import type { Entry } from '../../../wire/entry/entry.js';
import { type ClientMessage, type ClientMessageOf, type ServerMessage, SUBPROTOCOLS } from '../../../wire/messages.js';
import type { Access } from '../../access/auth/authenticator.js';
import { credentialsFrom } from '../../access/auth/credentials.js';
import { ComeBackLater } from '../../access/auth/hook-calls.js';
import { hasHadList, LONG_AGO } from '../../access/chosen/choice.js';
import { hasWriter } from '../../services/streams/writers.js';
import { closeCodeOf, frameOf, serverFrame } from '../connections/frames.js';
import { afterFrom, channelsFrom, isSet } from '../http/request.js';
import { checkNotDraining } from '../pipeline/serving.js';
import { pageFrame } from '../transports/page-frame.js';
import { SocketReads } from '../transports/socket-reads.js';
import { startPositionsOf } from '../transports/start-positions.js';
import {
  type OpenedSocket,
  WebSocketConnection,
  type WebSocketContext,
  type WebSocketProtocol,
} from '../transports/websocket.js';

export const HALOD_PROTOCOL: WebSocketProtocol = {
  path: '/v1/ws',
  subprotocols: SUBPROTOCOLS,
  admit(request, { query }, context) {
    checkNotDraining(context);
    const upgrade = readUpgrade(request, query, context);
    checkCapacity(upgrade, context);
    return (opened) => new HalodConnection(opened, upgrade);
  },
};

/** What a look at a list of writers counts towards a client's quotas. */
const WRITER_QUERY_BYTES = 4_096;

type Upgrade = ReturnType<typeof readUpgrade>;

/** The headers and query parameters with which a client opens a WebSocket. @throws HalodError */
function readUpgrade(request: IncomingMessage, query: URLSearchParams, context: WebSocketContext) {
  const offered = request.headers['sec-websocket-protocol']?.split(',') ?? SUBPROTOCOLS;
  if (!offered.some((name) => SUBPROTOCOLS.includes(name.trim() as never)))
    throw new HalodError('bad-request', `subprotocols are ${SUBPROTOCOLS.join(', ')}`);
  const credentials = credentialsFrom(request, query);
  const channels = channelsFrom(query);
  const urlNamesReader = !context.authenticator.requiresTokens && (query.has('user') || channels.length > 0);
  return {
    request: context.authenticator.requestToKeep(request),
    credentials,
    /** The client need not send `connect`. */
    isIdentified: credentials.token !== '' || credentials.bearer !== '' || urlNamesReader,
    /** The client wants to be served here, even if its home is another node. */
    relay: isSet(query, 'relay'),
    directUrlOf: context.directUrls?.for(request),
    /** The channels in the URL. The client is subscribed to them from `after`, without sending `subscribe`. */
    channels,
    after: afterFrom(query) ?? 'now',
    chosenSince: hasHadList(query) ? LONG_AGO : undefined,
  };
}

/**
 * If this node is full and cannot redirect the client, refuses it before the cost of a handshake. Apps pass, because a
 * full node still accepts publishes. If the node has no API key, any client that has not said who it is may be an app.
 * @throws HalodError `too-many`
 */
function checkCapacity(upgrade: Upgrade, { core: { balance }, authenticator, options }: WebSocketContext): void {
  if (!balance.isFull || authenticator.isApiKey(upgrade.credentials.bearer)) return;
  if (options.apiKey.length === 0 && !upgrade.isIdentified) return;
  if (options.relay || upgrade.relay || !balance.hasRoomElsewhere) throw balance.refusal();
}

const HEARTBEAT = {
  'ws-json': serverFrame({ type: 'pong' }, 'ws-json'),
  'ws-msgpack': serverFrame({ type: 'pong' }, 'ws-msgpack'),
} as const;

class HalodConnection extends WebSocketConnection<ClientMessage> implements MessageHandler {
  readonly #framing: 'ws-json' | 'ws-msgpack';
  /** Null once the client is being identified. */
  #upgrade: Upgrade | null;
  #writerQueries = 0;
  /** Null until the client reads a pattern. */
  #patternReads: SocketReads | null = null;

  constructor(opened: OpenedSocket, upgrade: Upgrade) {
    super(opened);
    this.#framing = opened.ws.protocol === 'halod.v1.msgpack' ? 'ws-msgpack' : 'ws-json';
    this.#upgrade = upgrade;
    if (upgrade.isIdentified) this.#connect(upgrade, {});
    else if (this.context.authenticator.requiresTokens)
      this.expectIdentity(() => this.closeWith(new HalodError('timeout', `no token within ${LIMITS.handshakeMs} ms`)));
  }

  get transport(): string {
    return 'websocket';
  }

  protected readFrame(data: Buffer, isBinary: boolean): void {
    if (this.#framing === 'ws-json') {
      if (isBinary) throw new HalodError('bad-request', 'this connection uses JSON: send text messages');
      readJsonFrame(data, this, this.context.options.messageSize);
    } else {
      if (!isBinary) throw new HalodError('bad-request', 'this connection uses MessagePack: send binary messages');
      readMsgpackFrame(data, this, this.context.options.messageSize);
    }
  }

  message(message: ClientMessage): void {
    if (this.isClosed) return;
    if (message.type === 'connect' && message.heartbeats) this.wantsHeartbeats = true;
    if (this.#upgrade !== null && message.type === 'connect') return this.#connect(this.#upgrade, message);
    // if a client does not begin with `connect`, only its upgrade request says who it is
    if (this.#upgrade !== null) this.#connect(this.#upgrade, {});
    this.accept(message, message.type === 'publish' ? message.messages.length : 1);
  }

  onInvalidMessage(error: ErrorBody, ref: number | undefined, channel: string | undefined): void {
    this.context.stats.badFrames++;
    if (this.#upgrade !== null && this.context.authenticator.requiresTokens)
      return this.closeWith(new HalodError('unauthorized', error.message));
    this.send({ type: 'error', ...(ref !== undefined && { ref }), ...(channel !== undefined && { channel }), error });
  }

  protected handle(message: ClientMessage): void {
    if (message.type === 'history' && message.match !== undefined) return this.#readPattern(message);
    if (message.type === 'history' && message.writer) return void this.#readWithWriter(message);
    if (message.type === 'subscribe') this.context.mistakes.noteChannel(message.channel);
    if (message.type !== 'refresh') return this.request(message);
    if (!this.context.authenticator.acceptsTokens) return;
    this.renew(
      message.token,
      ({ grants }) => this.session?.regrant(grants),
      (refusal) => this.send({ type: 'error', error: refusal.toBody() }),
    );
  }

  protected isPublish({ type }: ClientMessage): boolean {
    return type === 'publish';
  }

  #readPattern(request: ClientMessageOf<'history'>): void {
    if (this.session === null) return;
    this.#patternReads ??= new SocketReads(this, this.session);
    this.#patternReads.read(request);
  }

  /** The history is read second, so that it has the messages of a writer that has just left. The session checks access. */
  async #readWithWriter(request: ClientMessageOf<'history'>): Promise<void> {
    const { ref, channel } = request;
    try {
      if (++this.#writerQueries > LIMITS.queriesPerSession || this.isInDebt)
        throw new HalodError('too-many', 'too many requests ask for a writer');
      this.chargeAnswer(WRITER_QUERY_BYTES);
      const completed = { ...request, hasWriter: await hasWriter(this.context, channel) };
      if (!this.isClosed) this.request(completed);
    } catch (error) {
      this.send({ type: 'error', ref, channel, error: this.context.boundary.handleError(error).toBody() });
    } finally {
      this.#writerQueries--;
    }
  }

  get patterns(): readonly string[] {
    return this.#patternReads?.patterns ?? [];
  }

  protected override endSession(): void {
    this.#patternReads?.close();
    super.endSession();
  }

  #connect(upgrade: Upgrade, connect: Partial<ClientMessageOf<'connect'>>): void {
    this.#upgrade = null;
    const { credentials, channels, directUrlOf } = upgrade;
    const { token = credentials.token, user = credentials.user } = connect;
    const open = (access: Access): void => {
      // the position in the URL also covers the user's own channel, unless `connect` has one for it
      const ownChannel = access.user !== '' && connect.after === undefined ? [`@${access.user}`] : [];
      const startOf = startPositionsOf(upgrade.after, [...channels, ...ownChannel]);
      const after = access.user === '' ? 'now' : (connect.after ?? startOf(ownChannel[0]!));
      const relay = upgrade.relay || connect.relay === true;
      this.admit(access, { relay, movable: true, directUrlOf, after });
      for (const channel of channels) this.accept({ type: 'subscribe', channel, after: startOf(channel) });
    };
    const check = () => this.context.authenticator.authenticate({ ...credentials, token, user }, upgrade.request);
    this.identify(check, open, (refusal) => this.closeWith(refusal), upgrade.chosenSince);
  }

  protected writeEntry(entry: Entry): void {
    this.push(frameOf(entry, this.#framing));
  }

  protected writeMessage(message: ServerMessage): void {
    // a reader's connection must not be closed to make room for another
    if (message.type === 'subscribed') this.keepSocket(true);
    else if (message.type === 'redirect') this.context.stats.clientsRedirected++;
    // only the position of a pattern begins with `m~`; `pageFrame` encodes a page once for all its readers
    const isPage = message.type === 'history' && this.#framing === 'ws-json' && message.position.startsWith('m~');
    this.push(isPage ? pageFrame(message) : serverFrame(message, this.#framing));
  }

  /** Sends an ordinary message, because scripts in browsers cannot see WebSocket pings. */
  protected sendHeartbeat(): void {
    if (!this.isClosed) this.push(HEARTBEAT[this.#framing]);
  }

  protected override closeWith(error: HalodError): void {
    const retryAfter = error instanceof ComeBackLater && { retryAfterMs: error.retryAfterMs };
    this.send({ type: 'error', error: error.toBody(), ...retryAfter });
    this.end(closeCodeOf(error), `${error.code}: ${error.message}`);
  }
}
