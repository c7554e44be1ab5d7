/** Connects one user with a system's own client library and its default options, and subscribes to the user's channel. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Centrifuge } from 'centrifuge';
import { WebSocket } from 'ws';
import { tokenOf } from '../harness/credentials.js';
import type { Scene, StormSystem, StormUser } from './scene.js';

export interface LibrarySetup extends Pick<Scene, 'publicUrls' | 'login'> {
  readonly system: StormSystem;
  /** The folder of another build of halod, for the clients. */
  readonly clientRelease: string | undefined;
}

export interface StormMessage {
  readonly id: number;
  readonly sentMicros: number;
}

interface Listener {
  onSubscribed(): void;
  onMessage(message: StormMessage): void;
}

/** Returns a function that closes the client. */
export type ConnectUser = (user: StormUser, listener: Listener) => () => void;

const cookieOf = (name: string): Record<string, string> => ({ cookie: `session=${name}` });
const ignore = (): void => {};

async function halodLibrary({ publicUrls, login, clientRelease }: LibrarySetup): Promise<ConnectUser> {
  const module = clientRelease ? pathToFileURL(join(clientRelease, 'dist/lib/client/index.js')).href : 'halod/client';
  const { connect }: typeof import('../../lib/client/index.js') = await import(module);
  return ({ name, url }, { onSubscribed, onMessage }) => {
    const options = login === 'token' ? { token: tokenOf(name) } : { headers: cookieOf(name) };
    const client = connect([...new Set([url, ...publicUrls])], options);
    const subscription = client.subscribe<StormMessage>(`@${name}`);
    subscription.on('subscribed', onSubscribed);
    subscription.on('message', ({ data }) => onMessage(data));
    subscription.on('gap', ignore);
    return () => void client.close();
  };
}

function centrifugoLibrary({ publicUrls, login }: LibrarySetup): ConnectUser {
  return ({ name, url }, { onSubscribed, onMessage }) => {
    let isFirst = true;
    // The class stands in for a load balancer, which sends later attempts to a running node.
    class BalancedSocket extends WebSocket {
      constructor() {
        const target = isFirst ? url : publicUrls[Math.floor(Math.random() * publicUrls.length)]!;
        super(`${target}/connection/websocket`, { headers: login === 'cookie' ? cookieOf(name) : {} });
      }
    }
    const token = login === 'token' ? tokenOf(name) : '';
    const client = new Centrifuge('ws://127.0.0.1', { token, websocket: BalancedSocket }).on('error', ignore);
    client.once('connected', () => {
      isFirst = false;
    });
    const subscription = client.newSubscription(name).on('subscribed', onSubscribed).on('error', ignore);
    subscription.on('publication', ({ data }) => onMessage(data)).subscribe();
    client.connect();
    return () => client.disconnect();
  };
}

export async function loadLibrary(setup: LibrarySetup): Promise<ConnectUser> {
  return setup.system === 'halod' ? halodLibrary(setup) : centrifugoLibrary(setup);
}
