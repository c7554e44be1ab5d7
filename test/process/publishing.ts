/** Publishes over HTTP at nodes that may be paused or cut off. */
import { once } from 'node:events';
import { request } from 'node:http';
import { json } from 'node:stream/consumers';
import { until } from '../../bench/torture/harness/cluster.js';
import { PATIENCE_MS } from './started.js';

interface Answer {
  readonly error?: { readonly code: string; readonly message: string; readonly retry: boolean };
}

/**
 * Sends each message on a new connection, and resolves once the kernel has all requests. A request without an answer
 * results in a retryable error with the code `none`.
 */
export async function sendAll(url: string, messages: readonly object[]): Promise<{ answers: Promise<Answer[]> }> {
  // as from `fetch`, because a node's fast path leaves out requests that close their connection
  const headers = { 'content-type': 'application/json', connection: 'keep-alive' };
  const options = { method: 'POST', headers, agent: false };
  const requests = messages.map((message) =>
    request(`${url}/v1/publish`, { ...options, signal: AbortSignal.timeout(PATIENCE_MS) })
      .on('error', () => undefined)
      .end(JSON.stringify(message)),
  );
  const answers = requests.map((each) =>
    once(each, 'response')
      .then(([response]) => json(response) as Promise<Answer>)
      .catch((error): Answer => ({ error: { code: 'none', message: String(error), retry: true } })),
  );
  await Promise.allSettled(requests.map((each) => once(each, 'finish')));
  return { answers: Promise.all(answers) };
}

export async function publishOnce(url: string, message: object): Promise<Answer> {
  const { answers } = await sendAll(url, [message]);
  return (await answers)[0]!;
}

/** Retries as a client does, because a node may regain its lease a moment after all agree on the table. */
export function publishWithRetries(url: string, message: { readonly id: string }): Promise<Answer> {
  return until(`a final answer for ${message.id}`, PATIENCE_MS, async () => {
    const answer = await publishOnce(url, message);
    return answer.error?.retry ? undefined : answer;
  });
}
