/** Shows one channel live through halod/client, and publishes to it. */
import { apiKey } from './key.js';
import { jsonElement, textElement } from './text.js';

type ClientModule = typeof import('../../client/index.js');
type Client = ReturnType<ClientModule['connect']>;

/** Where every node serves halod/client. */
const CLIENT_MODULE = '/console/client/index.js';
const LINES_KEPT = 500;
const KEYS_SHOWN = 100;

const byId = <T extends HTMLElement>(id: string): T => document.getElementById(id) as T;

export function startViewer(): void {
  const list = byId('messages');
  const dataInput = byId<HTMLInputElement>('data');
  let client: Client | undefined;
  let channel = '';
  // a list that shrinks would no longer be at its end, and stop scrolling along
  new ResizeObserver(() => list.scrollTo(0, list.scrollHeight)).observe(list);

  byId('watch').addEventListener('submit', async (event) => {
    event.preventDefault();
    channel = byId<HTMLInputElement>('channel').value;
    const after = byId<HTMLSelectElement>('after').value;
    const { connect } = (await import(CLIENT_MODULE)) as ClientModule;
    list.replaceChildren();
    showState(new Map());
    void client?.close();
    const key = apiKey();
    // The key is sent in a header, which browsers cannot do with a WebSocket. With `relay` this node does not redirect the
    // client, so no other node gets the key.
    const credentials = key === null ? {} : { apiKey: key, relay: true, transports: ['sse', 'poll'] as const };
    const newClient = connect([location.origin], credentials);
    client = newClient;
    newClient.on('state', (state) => {
      if (client === newClient)
        byId('where').textContent =
          state.state === 'connected' ? `served by ${state.url}` : `${state.state}: ${state.reason}`;
    });
    try {
      const subscription = newClient.subscribe(channel, { after });
      subscription.on('message', ({ time, data, id, key }) => {
        append(list, clock(time), jsonElement(data), key === undefined ? id : `key ${key}`);
      });
      subscription.on('edited', ({ time, data, id }) => append(list, clock(time), jsonElement(data), `edit of ${id}`));
      // a subscription of its own, so that messages do not wait for the state
      const keys = newClient.subscribe(channel, { state: true });
      for (const ignored of ['message', 'gap', 'error'] as const) keys.on(ignored, () => undefined);
      keys.on('state', showState);
      subscription.on('gap', (gap) => problem(list, `messages are missing here (${gap.reason})`));
      subscription.on('error', (error) => problem(list, error.message));
    } catch (error) {
      problem(list, (error as Error).message);
      return;
    }
    dataInput.disabled = false;
    byId('publish').querySelector('button')!.disabled = false;
    dataInput.focus();
  });

  byId('publish').addEventListener('submit', async (event) => {
    event.preventDefault();
    const status = byId('published');
    try {
      const { copies } = await client!.publish(channel, readData(dataInput.value));
      status.textContent = `stored on ${copies} ${copies === 1 ? 'node' : 'nodes'}`;
      dataInput.value = '';
    } catch (error) {
      status.textContent = (error as Error).message;
    }
  });
}

function showState(state: ReadonlyMap<string, unknown>): void {
  const details = byId('state');
  const rows: HTMLElement[] = [];
  for (const [key, value] of state) {
    if (rows.length === 2 * KEYS_SHOWN) break;
    const cell = document.createElement('dd');
    cell.append(jsonElement(value));
    rows.push(textElement('dt', key), cell);
  }
  const more = state.size > KEYS_SHOWN ? `, of which ${KEYS_SHOWN} are shown` : '';
  details.hidden = state.size === 0;
  details.querySelector('summary')!.textContent = `${state.size} ${state.size === 1 ? 'key' : 'keys'}${more}`;
  details.querySelector('dl')!.replaceChildren(...rows);
}

function readData(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

function problem(list: HTMLElement, text: string): void {
  append(list, '', textElement('span', text, 'bad'), '');
}

function append(list: HTMLElement, time: string, content: HTMLElement, id: string): void {
  const item = document.createElement('li');
  item.append(textElement('time', time), content, textElement('small', id));
  // the list scrolls on only if it is already within two lines (40 px) of its end
  const atEnd = list.scrollHeight - list.scrollTop - list.clientHeight < 40;
  list.append(item);
  while (list.children.length > LINES_KEPT) list.firstElementChild!.remove();
  if (atEnd) list.scrollTop = list.scrollHeight;
}

function clock(time: number): string {
  const date = new Date(time);
  return `${date.toLocaleTimeString('en-GB')}.${String(date.getMilliseconds()).padStart(3, '0')}`;
}
