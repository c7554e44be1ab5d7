/** `halod/client` for React Native. */

import { Client } from './client.js';
import type { ClientOptions, PublisherOptions } from './options.js';
import { PatternSubscription } from './pattern-subscription.js';
import { type Platform, WEB } from './platform.js';
import { Publisher } from './publisher.js';
import { Subscription } from './subscription.js';

/** Metro gives every module this function. An `import` would need the types of React Native to compile. */
declare function require(name: 'react-native'): {
  readonly AppState: { addEventListener(event: 'change', listener: (state: string) => void): { remove(): void } };
};

const REACT_NATIVE: Platform = {
  ...WEB,
  // `fetch` only resolves once a response is complete, so it cannot read server-sent events
  transports: ['websocket', 'poll'],
  watch(check) {
    const { AppState } = require('react-native');
    const listener = AppState.addEventListener('change', (state) => {
      if (state === 'active') check(false);
    });
    return () => listener.remove();
  },
};

// on an engine without `Symbol.asyncIterator`, Babel's `for await` looks for this name
for (const { prototype } of [Subscription, PatternSubscription])
  Object.assign(prototype, { '@@asyncIterator': prototype[Symbol.asyncIterator] });

export function connect<T = unknown>(urls: string | readonly string[], options?: ClientOptions): Client<T> {
  return new Client<T>(REACT_NATIVE, urls, options);
}

export function publisher(urls: string | readonly string[], options?: PublisherOptions): Publisher {
  return new Publisher(REACT_NATIVE, urls, options);
}

export * from './browser.js';
