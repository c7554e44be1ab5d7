/** A plain client for each protocol of a node, all with the same few methods. */
import type { ExecutionContext } from 'ava';
import type { ProtocolCommand } from '../../../../lib/node/entrances/protocols/centrifugo/schema.js';
import type { Node } from '../../../../lib/node/node.js';
import type { PageAnswer } from '../../../../lib/wire/client/pattern-pages.js';
import type { ServerMessage } from '../../../../lib/wire/messages.js';
import { clientMsgpack, readServerMsgpack } from '../../../wire/client/client-msgpack.js';
import { call, post, TestSocket, TestStream, until } from '../../running.js';
import { PlainClient } from '../protocols/centrifugo/plain-client.js';

export interface Visit {
  readonly token: string;
  readonly origin?: string;
}

/** The promises resolve with whether the node has accepted the request. */
export interface Visitor {
  read(channel: string): Promise<boolean>;
  history(channel: string): Promise<boolean>;
  publish(channel: string, data: unknown): Promise<boolean>;
  /** Only halod's WebSocket: a page of a pattern, or undefined if it is refused. */
  page?(match: string, after: string, wait: number): Promise<PageAnswer | undefined>;
  /** Only connections that carry commands can replace their token. */
  renew?(token: string): void;
  /** The data of the messages so far. */
  received(): unknown[];
  /** The node has ended a subscription, or the whole connection. */
  wasStopped(): boolean;
}

export type Enter = (t: ExecutionContext, node: Node, visit: Visit) => Promise<Visitor>;

function overWebSocket(format: 'json' | 'msgpack'): Enter {
  return async (t, node, { token, origin }) => {
    const options = { headers: origin ? { origin } : {}, ...(format === 'msgpack' && { decode: readServerMsgpack }) };
    const socket = new TestSocket(t, `${node.url}/v1/ws`, [`halod.v1.${format}`], options);
    const isOpen = await socket.opened().then(Boolean, () => false);
    const send = (message: object): void =>
      void (isOpen && socket.ws.send(format === 'json' ? JSON.stringify(message) : clientMsgpack(message)));
    let refs = 0;
    const ask = async (type: string, fields: object, isAnswer: (message: ServerMessage) => boolean) => {
      const from = socket.received.length;
      send({ type, ref: ++refs, ...fields });
      const answer = () => socket.received.slice(from).find((each) => each.type === 'error' || isAnswer(each));
      await until(() => !isOpen || socket.closed !== undefined || answer() !== undefined, 'an answer');
      return answer() !== undefined && !JSON.stringify(answer()).includes('"error"');
    };
    send({ type: 'connect', token });
    return {
      read: (channel) => ask('subscribe', { channel }, (m) => m.type === 'subscribed' && m.channel === channel),
      history: (channel) => ask('history', { channel }, (m) => m.type === 'history'),
      publish: (channel, data) => ask('publish', { messages: [{ channel, data }] }, (m) => m.type === 'published'),
      async page(match, after, wait) {
        const ref = ++refs;
        send({ type: 'history', ref, match, after, wait });
        const answer = () => socket.received.find((m) => 'ref' in m && m.ref === ref);
        await until(() => !isOpen || socket.closed !== undefined || answer() !== undefined, 'a page');
        return socket.of('history').find((m) => m.ref === ref);
      },
      renew: (token) => send({ type: 'refresh', token }),
      received: () => socket.of('message').map(({ data }) => data),
      wasStopped: () => socket.closed !== undefined || socket.of('error').some((m) => m.channel !== undefined),
    };
  };
}

function headersOf({ token, origin }: Visit): Record<string, string> {
  return { authorization: `Bearer ${token}`, ...(origin && { origin }) };
}

function requestsOf(node: Node, visit: Visit): Pick<Visitor, 'history' | 'publish'> {
  const headers = headersOf(visit);
  return {
    history: async (channel) => (await call(node, `/v1/history/${channel}`, { headers })).status === 200,
    publish: async (channel, data) => (await post(node, '/v1/publish', { channel, data }, headers)).status === 200,
  };
}

const overSse =
  (parameter: 'channel' | 'match'): Enter =>
  async (t, node, visit) => {
    let stream: TestStream | undefined;
    return {
      ...requestsOf(node, visit),
      async read(channel) {
        stream = await TestStream.open(t, `${node.url}/v1/subscribe?${parameter}=${channel}`, headersOf(visit));
        if (!stream.response.ok) return false;
        await until(() => stream!.events.some(({ data }) => data[parameter] === channel), 'the subscription');
        return true;
      },
      received: () => stream!.messages.map(({ data }) => data.data),
      wasStopped: () => stream!.ended || stream!.events.some(({ event }) => event === 'refused'),
    };
  };

const overLongPoll: Enter = async (_t, node, visit) => {
  const received: unknown[] = [];
  let wasStopped = false;
  const poll = (query: string) => call(node, `/v1/poll?${query}`, { headers: headersOf(visit) });
  return {
    ...requestsOf(node, visit),
    async read(channel) {
      const first = await poll(`channel=${channel}&wait=0`);
      if (first.status !== 200) return false;
      await until(() => node.stats.polls === 0, 'the end of the first poll');
      const wait = async (after: string): Promise<void> => {
        const { status, body } = await poll(`channel=${channel}&after=${after}`);
        if (status !== 200) throw new Error('refused');
        received.push(...body.messages.map(({ data }: { data: unknown }) => data));
        return wait(body.position);
      };
      wait(first.body.position).catch(() => (wasStopped = true));
      await until(() => node.stats.polls > 0, 'the waiting poll');
      return true;
    },
    received: () => received,
    wasStopped: () => wasStopped,
  };
};

function overCentrifugo(encoding: 'json' | 'protobuf'): Enter {
  return async (t, node, { token, origin }) => {
    const client = new PlainClient(t, node.url, encoding, origin ? { origin } : {});
    const succeeds = async (command: ProtocolCommand) =>
      client.ask(command).then(
        ({ error }) => !error,
        () => false,
      );
    await succeeds({ connect: { token } });
    return {
      read: (channel) => succeeds({ subscribe: { channel } }),
      history: (channel) => succeeds({ history: { channel, limit: 10 } }),
      publish: (channel, data) => succeeds({ publish: { channel, data: JSON.stringify(data) } }),
      renew: (token) => void succeeds({ refresh: { token } }),
      received: () => client.publications().map(({ data }) => JSON.parse(data as string)),
      wasStopped: () => client.closed !== undefined || client.pushes('unsubscribe').length > 0,
    };
  };
}

/** Takes each name that it reads as a pattern, which then matches only that channel. */
function patternsOver(transport: 'websocket' | 'poll'): Enter {
  return async (t, node, visit) => {
    const received: unknown[] = [];
    let wasStopped = false;
    const socket = transport === 'websocket' ? await overWebSocket('msgpack')(t, node, visit) : undefined;
    const pageOf = async (match: string, after: string, wait: number): Promise<PageAnswer | undefined> => {
      if (socket) return socket.page!(match, after, wait);
      const { status, body } = await call(node, `/v1/poll?match=${match}&after=${after}&wait=${wait}`, {
        headers: headersOf(visit),
      });
      return status === 200 ? body : undefined;
    };
    const follow = async (match: string, page: PageAnswer | undefined): Promise<void> => {
      for (; page !== undefined; page = await pageOf(match, page.position, 4))
        received.push(...page.messages.map(({ data }) => data));
    };
    return {
      ...(socket ?? requestsOf(node, visit)),
      history: async (match) => (await pageOf(match, 'start', 0)) !== undefined,
      async read(match) {
        const first = await pageOf(match, 'now', 0);
        void follow(match, first)
          .catch(() => undefined)
          .then(() => (wasStopped = true));
        if (first && !socket) await until(() => node.stats.polls > 0, 'the waiting poll');
        return first !== undefined;
      },
      received: () => received,
      wasStopped: () => wasStopped,
    };
  };
}

/** By the name in the handshake of a WebSocket. */
export const SUBPROTOCOLS: Readonly<Record<string, Enter>> = {
  'halod.v1.json': overWebSocket('json'),
  'halod.v1.msgpack': overWebSocket('msgpack'),
  'centrifuge-json': overCentrifugo('json'),
  'centrifuge-protobuf': overCentrifugo('protobuf'),
};

export const PROTOCOLS: Readonly<Record<string, Enter>> = {
  ...SUBPROTOCOLS,
  'SSE and POST': overSse('channel'),
  'long-poll and POST': overLongPoll,
  'a pattern over WebSocket': patternsOver('websocket'),
  'a pattern over SSE, and POST': overSse('match'),
  'a pattern over long-poll, and POST': patternsOver('poll'),
};
