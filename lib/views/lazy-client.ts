/** A client that connects only when it is used, because a render may happen on a server, or be discarded without a cleanup. */
import type { Client, ClientOptions } from '../client/index.js';

/** Other names must stay undefined, because libraries probe objects for fields such as `then`. */
const METHOD = /^(on|off|once|ready|networkChanged|subscribe|publish|history|presence|openSocket|exportState|close)$/;

/** During the first render only a call connects, and the fields have the values of a new client. */
export function lazyClient(client: () => Client, isFirstRender: () => boolean, options: ClientOptions): Client {
  const fields: Pick<Client, 'user' | 'state' | 'pending'> = {
    user: options.getToken || options.token ? undefined : options.user,
    state: { state: 'connecting', reason: 'starting' },
    pending: [],
  };
  const memberOf = (name: PropertyKey): unknown => {
    const target = client();
    const member: unknown = Reflect.get(target, name);
    return typeof member === 'function' ? member.bind(target) : member;
  };
  return new Proxy({} as Client, {
    get(_, name) {
      if (!isFirstRender()) return memberOf(name);
      if (!METHOD.test(String(name))) return Reflect.get(fields, name);
      return (...values: unknown[]) => (memberOf(name) as (...values: unknown[]) => unknown)(...values);
    },
  });
}
