/** What the apps have in common. */
import { Readable } from 'node:stream';
import { toEventStream } from 'halod';

export const SIGNALS = ['SIGINT', 'SIGTERM'];

/** Each number also gets a channel of its own, so that every node holds some of them. */
export async function store(node, { number }) {
  await node.publish(`order:${number}`, number);
  return node.publish('news', number);
}

export function reportReadiness(node) {
  const report = () => node.state === 'serving' && process.send?.('ready');
  node.on('state', report);
  report();
}

export function events(node, request) {
  return toEventStream(node, 'news', request, { after: 'start' });
}

/** For frameworks without standard requests. */
export function pipeEvents(node, { headers }, response) {
  const answer = events(node, new Request('http://localhost', { headers }));
  const body = Readable.fromWeb(answer.body);
  body.pipe(response.writeHead(200, Object.fromEntries(answer.headers))).on('close', () => body.destroy());
}
