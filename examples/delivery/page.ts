/** The page of a customer, the dispatcher or the courier. All show the keys of the orders that they may read. */
import { connect } from 'halod/client';

type Order = Record<string, unknown>;

const query = new URLSearchParams(location.search);
const user = query.get('user') ?? 'ann';
const role = user === 'dispatcher' || user === 'courier' ? user : 'customer';
// in the tunnel, the page reaches no node
const urls = query.has('tunnel') ? '/tunnel' : await (await fetch('/nodes')).json();
async function getToken(): Promise<string> {
  const response = await fetch(`/token?user=${encodeURIComponent(user)}`);
  if (!response.ok) throw new Error(`Could not get a token: ${response.status}`);
  return response.text();
}

const client = connect(urls, { user, getToken, outbox: localStorage });
const live = client.subscribe({ match: role === 'customer' ? `order:${user}:*` : 'order:*' }, { state: true });
// the last state is saved, so that the courier has it after a reload without a network
let orders: [channel: string, keys: Order][] = JSON.parse(localStorage.getItem(`orders of ${user}`) ?? '[]');
live.on('state', (state) => {
  orders = [...state].map(([channel, keys]) => [channel, Object.fromEntries(keys)]);
  localStorage.setItem(`orders of ${user}`, JSON.stringify(orders));
  render();
});
client.on('pending', render);
// a message in flight when the network dropped may or may not be stored; setting its key again is harmless here
client.on('unsent', ({ message: { channel, data, key }, error }) =>
  error.code === 'unknown' ? client.publish(channel, data, { key }) : alert(`Not sent: ${error.message}`),
);
client.on('state', ({ state }) => document.querySelector('output')!.replaceChildren(state));

function element(tag: string, ...children: (Node | string)[]): HTMLElement {
  const created = document.createElement(tag);
  created.append(...children);
  return created;
}

function button(text: string, onclick: () => unknown): HTMLElement {
  return Object.assign(element('button', text), { onclick });
}

function card(channel: string, stored: Order): HTMLElement {
  const unsent = client.pending.filter((message) => message.channel === channel);
  const order: Order = { ...stored, ...Object.fromEntries(unsent.map(({ key, data }) => [key, data])) };
  const steps = ['ordered', 'assigned', 'picked up', 'delivered'];
  const next = steps.find((step) => !(step in order));
  const isMine = next !== undefined && role === (next === 'assigned' ? 'dispatcher' : 'courier');
  return element(
    'article',
    element('h3', `${order['ordered']} for ${channel.split(':')[1]}`),
    element('b', order['invoice'] ? `invoice: ${order['invoice']}` : steps.findLast((step) => step in order)!),
    unsent.length > 0 ? element('mark', `${unsent.length} not sent yet`) : '',
    isMine ? button(`Mark as ${next}`, () => client.publish(channel, order['ordered'], { key: next })) : '',
  );
}

function render(): void {
  const newestFirst = orders.toSorted(([a], [b]) => b.localeCompare(a));
  document.querySelector('main')!.replaceChildren(...newestFirst.map(([channel, order]) => card(channel, order)));
}

const place = (dish: string) => client.publish(`order:${user}:${Date.now()}`, dish, { key: 'ordered' });
const toggleTunnel = () => location.replace(query.has('tunnel') ? '?user=courier' : '?user=courier&tunnel');
const actions = {
  customer: ['Pizza', 'Ramen', 'Salad'].map((dish) => button(`Order ${dish}`, () => place(dish))),
  dispatcher: ['All orders, with one subscription'],
  courier: [button(query.has('tunnel') ? 'Leave the tunnel' : 'Enter a tunnel', toggleTunnel)],
};
document.querySelector('h2')!.textContent = role;
document.querySelector('nav')!.append(...actions[role]);
render();
