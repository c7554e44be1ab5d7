/** The list of channels, and the view of one. */

import { formatAge, formatSize } from '../base/units.js';
import type { Client } from '../client/client.js';
import { parseWithLongNumbers } from '../client/long-numbers.js';
import { decodeData } from '../client/transports/json.js';
import { decodeBase64 } from '../wire/base64.js';
import type { ChannelInfo, ChannelList } from '../wire/client/inspection.js';
import type { WireMessage } from '../wire/messages.js';
import { apiKey, call, get, getExact, NODE_URL } from './api.js';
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
import {
  addressOf,
  ago,
  bindAction,
  bindList,
  channelLink,
  confirmAction,
  joined,
  type OpenView,
  refreshNow,
  showMissingNodes,
  userLink,
} from './view.js';

type ShownMessage = Pick<WireMessage, 'time' | 'user' | 'data' | 'key' | 'id' | 'repeats' | 'keep'> & {
  readonly isEdit?: true;
};

interface StateAnswer {
  readonly state: object;
  /** The keys whose values are bytes. */
  readonly base64?: readonly string[];
}

/** Where every node serves the modules of halod/client. */
const CLIENT_MODULES = `${NODE_URL}/console/client`;
const MESSAGES_SHOWN = 30;
const KEYS_SHOWN = 100;
const QUOTED_LENGTH_MAX = 80;

export const openChannels: OpenView = (query) => {
  const { options, pageOf } = bindList('channels', query);
  return async () => {
    const list = await get<ChannelList>('channels', options);
    const page = pageOf(list.channels, list.next);
    const rows = page.rows.map(({ channel, readers, rate, messages, bytes, keys }) => {
      const counts = [readers, rate, messages].map(formatNumber);
      return [channelLink(channel), ...counts, formatSize(bytes), formatNumber(keys)];
    });
    return () => {
      const titles = ['channel', ...numeric('readers', 'per second', 'messages', 'bytes', 'keys')];
      show('list', table(titles, rows, 'No channel matches.'));
      show('count', `${formatNumber(rows.length)} of ${countOf(list.total, 'channel')}`, ...page.links);
      showMissingNodes(list);
    };
  };
};

export const openChannel: OpenView = (query, signal) => {
  const [channel, before] = [query.get('name') ?? '', query.get('before') ?? ''];
  const [live, stateDetails] = [byId<HTMLInputElement>('live'), byId<HTMLDetailsElement>('state')];
  show('name', channel);
  bindActions(channel);
  bindDeleteButtons(channel);
  bindLive(live, channel, signal);
  if (before !== '') {
    show('messages-title', 'Older messages');
    live.parentElement!.hidden = true;
  }
  return async () => {
    const info = await get<ChannelInfo>('channels/', { channel });
    if (!signal.aborted) showFacts(info);
    // the section appears closed if there are many keys, which are then only read if the user opens it
    if (stateDetails.hidden) stateDetails.open = info.keys <= KEYS_SHOWN;
    const [history, keys] = await Promise.all([
      live.checked ? null : readMessages(channel, before),
      info.keys > 0 && stateDetails.open ? getExact<StateAnswer>('state', { channel }) : null,
    ]);
    const values = Object.entries(keys?.state ?? {}).slice(0, KEYS_SHOWN);
    return () => {
      if (history !== null && !live.checked)
        showMessages(
          history.messages,
          before === '' ? 'No message is stored.' : 'No older message is stored.',
          history.links,
        );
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

/** Reads the page of the history that ends at the position `before`, or the newest page if that is ''. */
async function readMessages(channel: string, before: string): Promise<{ messages: ShownMessage[]; links: Content[] }> {
  const read = async (position: string, limit: number): Promise<WireMessage[]> => {
    const query = { channel, before: position, limit: String(limit) };
    return (await getExact<{ messages: WireMessage[] }>('history', query)).messages;
  };
  const messages = await read(before, MESSAGES_SHOWN);
  const links = before === '' ? [] : [link(addressOf('channel', { name: channel }), 'Latest messages')];
  const oldest = messages[0]?.position;
  // a short page need not be the last, because a node also limits the bytes of a page
  if (oldest !== undefined && (await read(oldest, 1)).length > 0)
    links.push(link(addressOf('channel', { name: channel, before: oldest }), 'Older messages'));
  return { messages: messages.map(decodeData), links };
}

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

function showMessages(messages: readonly ShownMessage[], whenEmpty: string, links: readonly Content[] = []): void {
  const rows = messages
    .toReversed()
    .map(({ time, user, data, key, id, repeats, keep, isEdit }) => [
      element('span.quiet.short', formatClock(time)),
      element('span.short', user ? userLink(user) : element('span.quiet', '–')),
      dataElement(data),
      element('small.quiet', isEdit ? 'edit of ' : '', key === undefined ? id : `key ${key}`),
      keep === false ? '' : deleteButton(repeats ?? id, user, key),
    ]);
  show('messages', table(['time', 'sender', 'data', 'id or key', ''], rows, whenEmpty));
  show('pages', ...links);
}

/** `bindDeleteButtons` handles the clicks, because a refresh replaces these buttons. */
function deleteButton(id: string, user: string | undefined, key: string | undefined): HTMLElement {
  const button = element('button', 'Delete message');
  Object.assign(button.dataset, { id }, user && { user }, key !== undefined && { key });
  return button;
}

/** The live view subscribes, so it also shows messages that are not stored. It is opt-in, because it counts as a reader. */
function bindLive(live: HTMLInputElement, channel: string, signal: AbortSignal): void {
  let client: Client | undefined;
  signal.addEventListener('abort', () => void client?.close());
  const onChange = async (): Promise<void> => {
    const { Client }: typeof import('../client/client.js') = await import(`${CLIENT_MODULES}/client.js`);
    const { WEB }: typeof import('../client/platform.js') = await import(`${CLIENT_MODULES}/platform.js`);
    void client?.close();
    if (!live.checked || signal.aborted) return refreshNow();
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
    subscription.on('deleted', ({ id, user }) => {
      const isDeleted = (shown: ShownMessage): boolean =>
        (shown.repeats ?? shown.id) === id && (!user || user === shown.user);
      update(id === null ? [] : messages.filter((shown) => !isDeleted(shown)));
    });
    subscription.on('gap', ({ reason }) =>
      add({ time: Date.now(), data: 'messages are missing here', id: `gap: ${reason}`, keep: false }),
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
  bindAction('publish', (text) => ({
    question: `Publish ${jsonOf(text)} to ${name}? All its readers will get it.`,
    title: `Publish to ${name}`,
    run: async () => {
      const body = `{"channel":${name},"data":${jsonOf(text)}}`;
      const { copies } = await call<{ copies: number }>('POST', 'publish', body);
      return `stored on ${countOf(copies, 'node')}`;
    },
  }));
  bindAction('delete', () => ({
    question: `Delete all messages and keys of ${name}? This cannot be undone.`,
    title: `Delete all messages and keys of ${name}`,
    run: () => deleteHistory({ channel }),
  }));
}

function bindDeleteButtons(channel: string): void {
  byId('messages').addEventListener('click', ({ target }) => {
    if (!(target instanceof HTMLButtonElement)) return;
    const { id, user, key } = target.dataset;
    const data = shortened(target.closest('tr')!.cells[2]!.textContent);
    const title = `Delete the message ${JSON.stringify(id)} from ${JSON.stringify(channel)}`;
    const keyNote =
      key === undefined ? '' : ` If it holds the current value of ${JSON.stringify(key)}, that key is removed.`;
    confirmAction({
      question: `${title}? Its data is ${data}.${keyNote} Its edits are deleted too. This cannot be undone.`,
      button: target.textContent,
      title,
      run: () => deleteHistory({ channel, id: id!, ...(user && { as: user }) }),
    });
  });
}

async function deleteHistory(query: Readonly<Record<string, string>>): Promise<string> {
  // `withQuery` would leave out an empty id, and the node would then delete everything
  await call('DELETE', `history?${new URLSearchParams(query)}`);
  return 'done';
}

function shortened(text: string): string {
  return text.length > QUOTED_LENGTH_MAX ? `${text.slice(0, QUOTED_LENGTH_MAX)}…` : text;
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
