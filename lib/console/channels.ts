/** The list of channels, and the view of one. */

import { formatAge, formatSize } from '../base/units.js';
import type { Client } from '../client/client.js';
import { parseWithLongNumbers } from '../client/long-numbers.js';
import { decodeData } from '../client/transports/json.js';
import { decodeBase64 } from '../wire/base64.js';
import type { ChannelInfo, ChannelList } from '../wire/client/inspection.js';
import type { WireMessage } from '../wire/messages.js';
import { apiKey, call, get, getExact, NODE_URL, withQuery } from './api.js';
import { countOf } from './cluster.js';
import {
  byId,
  type Content,
  dataElement,
  element,
  formatClock,
  formatNumber,
  link,
  numeric,
  show,
  table,
} from './text.js';
import { ago, bindAction, bindList, channelLink, joined, type OpenView, showMissingNodes, userLink } from './view.js';

type ShownMessage = Pick<WireMessage, 'time' | 'user' | 'data' | 'key' | 'id' | 'repeats'> & { readonly isEdit?: true };

interface StateAnswer {
  readonly state: object;
  /** The keys whose values are bytes. */
  readonly base64?: readonly string[];
}

/** Where every node serves the modules of halod/client. */
const CLIENT_MODULES = `${NODE_URL}/console/client`;
const MESSAGES_SHOWN = 30;
const KEYS_SHOWN = 100;

export const openChannels: OpenView = (query) => {
  const { options, nextLink } = bindList('channels', query);
  return async () => {
    const list = await get<ChannelList>('channels', options);
    const rows = list.channels.map(({ channel, readers, rate, messages, bytes, keys }) => {
      const counts = [readers, rate, messages].map(formatNumber);
      return [channelLink(channel), ...counts, formatSize(bytes), formatNumber(keys)];
    });
    return () => {
      const titles = ['channel', ...numeric('readers', 'per second', 'messages', 'bytes', 'keys')];
      show('list', table(titles, rows, 'No channel matches.'));
      show('count', `${formatNumber(rows.length)} of ${countOf(list.total, 'channel')} `, nextLink(list.next));
      showMissingNodes(list);
    };
  };
};

export const openChannel: OpenView = (query, signal) => {
  const channel = query.get('name') ?? '';
  const [live, stateDetails] = [byId<HTMLInputElement>('live'), byId<HTMLDetailsElement>('state')];
  show('name', channel);
  bindActions(channel);
  bindLive(live, channel, signal);
  return async () => {
    const info = await get<ChannelInfo>('channels/', { channel });
    if (!signal.aborted) showFacts(info);
    // the section appears closed if there are many keys, which are then only read if the user opens it
    if (stateDetails.hidden) stateDetails.open = info.keys <= KEYS_SHOWN;
    const [history, keys] = await Promise.all([
      live.checked ? null : getExact<{ messages: WireMessage[] }>('history', { channel, last: String(MESSAGES_SHOWN) }),
      info.keys > 0 && stateDetails.open ? getExact<StateAnswer>('state', { channel }) : null,
    ]);
    const values = Object.entries(keys?.state ?? {}).slice(0, KEYS_SHOWN);
    return () => {
      if (history !== null && !live.checked) showMessages(history.messages.map(decodeData), 'No message is stored.');
      stateDetails.hidden = info.keys === 0;
      const limitNote = info.keys > KEYS_SHOWN ? `, of which ${KEYS_SHOWN} are shown` : '';
      show('key-count', `State: ${countOf(info.keys, 'key')}${limitNote}`);
      const rows = values.map(([key, value]) => [
        element('bdi', key),
        dataElement(keys?.base64?.includes(key) ? decodeBase64(value) : value),
      ]);
      show('values', table(['key', 'value'], rows));
    };
  };
};

function showFacts(info: ChannelInfo): void {
  const { channel, readers, rate, messages, bytes, keys, users, retention: kept, holders, lastPublished } = info;
  const figures = { readers, 'per second': rate, messages, keys };
  const figure = (value: string, label: string): HTMLElement =>
    element('div', element('b', value), element('span', label));
  show(
    'figures',
    ...Object.entries(figures).map(([label, n]) => figure(formatNumber(n), label)),
    figure(formatSize(bytes), 'on each holder'),
  );
  const facts: Record<string, Content> = {
    'Read by': users.length === 0 ? 'no user' : joined(users.map((user) => userLink(user, channel))),
    'Last stored': lastPublished === null ? 'never' : ago(lastPublished),
    Retention:
      kept === null
        ? 'unknown'
        : `${countOf(kept.messages, 'message')}, ${formatSize(kept.bytes)}, ${formatAge(kept.ageMs)}, ${countOf(kept.keys, 'key')}`,
    Holders: joined(holders.map(({ id }, i) => element('span', link('#/overview', id), i === 0 ? ' (owner)' : ''))),
  };
  show('facts', ...Object.entries(facts).flatMap(([name, fact]) => [element('dt', name), element('dd', fact)]));
  showMissingNodes(info);
}

function showMessages(messages: readonly ShownMessage[], whenEmpty: string): void {
  const rows = messages
    .toReversed()
    .map(({ time, user, data, key, id, isEdit }) => [
      element('span.quiet.short', formatClock(time)),
      element('span.short', user ? userLink(user) : element('span.quiet', '–')),
      dataElement(data),
      element('small.quiet', isEdit ? 'edit of ' : '', key === undefined ? id : `key ${key}`),
    ]);
  show('messages', table(['time', 'sender', 'data', 'id or key'], rows, whenEmpty));
}

/** The live view subscribes, so it also shows messages that are not stored. It is opt-in, because it counts as a reader. */
function bindLive(live: HTMLInputElement, channel: string, signal: AbortSignal): void {
  let client: Client | undefined;
  signal.addEventListener('abort', () => void client?.close());
  const onChange = async (): Promise<void> => {
    const { Client }: typeof import('../client/client.js') = await import(`${CLIENT_MODULES}/client.js`);
    const { WEB }: typeof import('../client/platform.js') = await import(`${CLIENT_MODULES}/platform.js`);
    void client?.close();
    if (!live.checked || signal.aborted) return;
    const key = apiKey();
    // Browsers cannot send the key's header with a WebSocket. With `relay` the client is not redirected, so no other node gets the key.
    client = new Client({ ...WEB, parseJson: parseWithLongNumbers }, [NODE_URL], {
      relay: true,
      transports: ['sse', 'poll'],
      ...(key !== null && { apiKey: key }),
    });
    let messages: readonly ShownMessage[] = [];
    let frame = 0;
    const update = (latest: readonly ShownMessage[]): void => {
      messages = latest.slice(-MESSAGES_SHOWN);
      cancelAnimationFrame(frame);
      frame = requestAnimationFrame(() => {
        if (!signal.aborted) showMessages(messages, 'Waiting for a message.');
      });
    };
    const add = (message: ShownMessage): void => update([...messages, message]);
    const subscription = client.subscribe(channel, { last: MESSAGES_SHOWN });
    subscription.on('subscribed', () => update(messages));
    subscription.on('message', add);
    subscription.on('edited', (edit) => add({ ...edit, isEdit: true }));
    subscription.on('deleted', ({ id }) =>
      update(id === null ? [] : messages.filter((shown) => shown.id !== id && shown.repeats !== id)),
    );
    subscription.on('gap', ({ reason }) =>
      add({ time: Date.now(), data: 'messages are missing here', id: `gap: ${reason}` }),
    );
    subscription.on('error', ({ message }) => show('messages', element('p.bad', message)));
  };
  // a browser may not retry a failed import until the page is reloaded
  const onFailure = ({ message }: Error): void =>
    show('notice', `The live view could not start. Reload the page. (${message})`);
  live.addEventListener('change', () => onChange().catch(onFailure));
}

function bindActions(channel: string): void {
  const name = JSON.stringify(channel);
  bindAction(
    'publish',
    (text) => `Publish ${jsonOf(text)} to ${name}? All its readers will get it.`,
    async (text) => {
      const body = `{"channel":${name},"data":${jsonOf(text)}}`;
      const { copies } = await call<{ copies: number }>('POST', 'publish', body);
      return `Stored on ${countOf(copies, 'node')}.`;
    },
  );
  bindAction(
    'delete',
    () => `Delete all messages and keys of ${name}? This cannot be undone.`,
    () => call('DELETE', withQuery('history', { channel })).then(() => 'Deleted.'),
  );
}

/** JSON stays as it was typed, and any other text becomes a string. */
function jsonOf(text: string): string {
  try {
    JSON.parse(text);
    return text;
  } catch {
    return JSON.stringify(text);
  }
}
