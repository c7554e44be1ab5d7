/** Readers over plain HTTP without the client library: long-poll, server-sent events as EventSource reads them, JSON lines. */
import type { GapReason, WireMessage } from '../../../lib/wire/messages.js';
import type { Addresses } from './addresses.js';
import type { ReaderRecorder } from './log.js';

const POLL_WAIT_S = 5;
const ANSWER_TIMEOUT_MS = 8_000;
const POLL_TIMEOUT_MS = POLL_WAIT_S * 1_000 + ANSWER_TIMEOUT_MS;
/** The server sends something on an idle stream more often than this, so after a longer silence the connection is dead. */
const SILENCE_MAX_MS = 40_000;

interface PollAnswer {
  readonly messages: readonly WireMessage[];
  readonly position: string;
  readonly gap: boolean;
  readonly gaps?: readonly { readonly reason: GapReason }[];
}

interface StreamMessage extends Partial<WireMessage> {
  readonly type?: string;
  readonly channel: string;
  readonly position: string;
  readonly recovered?: boolean;
  readonly reason?: GapReason;
}

/** Calls `ask` forever. It resolves with the URL for the next call; after '' or an error, a pause and the next address follow. */
async function askForever(
  recorder: ReaderRecorder,
  addresses: Addresses,
  ask: (url: string) => Promise<string>,
): Promise<never> {
  for (let next = ''; ;) {
    try {
      next = await ask(next || addresses.next());
    } catch (error) {
      next = '';
      recorder.state('connecting', (error as Error).message);
    }
    if (next === '') await addresses.pause();
  }
}

async function request(url: string, signal: AbortSignal, headers: Record<string, string> = {}): Promise<Response> {
  const response = await fetch(url, { signal, headers });
  if (!response.ok) throw new Error(`${response.status} ${(await response.text()).slice(0, 200)}`);
  return response;
}

export function poll(recorder: ReaderRecorder, addresses: Addresses): void {
  const channel = recorder.channels[0]!;
  let after = '';
  void askForever(recorder, addresses, async (url) => {
    const query = new URLSearchParams({ channel, wait: after === '' ? '0' : String(POLL_WAIT_S) });
    if (after !== '') query.set('after', after);
    if (recorder.plan.relay) query.set('relay', '1');
    const response = await request(`${url}/v1/poll?${query}`, AbortSignal.timeout(POLL_TIMEOUT_MS));
    const { messages, position, gap, gaps } = (await response.json()) as PollAnswer;
    if (after === '') recorder.subscribed(channel, true, position);
    after = position;
    // `position` is after the messages, so it is the end of the gap only if there are none
    if (gap) recorder.gap(channel, gaps?.[0]?.reason ?? 'size', messages.length === 0 ? position : undefined);
    for (const message of messages) recorder.message(message);
    addresses.resetDelay();
    // stay with the node that answered, perhaps after a redirect
    return new URL(response.url).origin;
  });
}

/** Reads server-sent events or JSON lines, and resumes after the last id or position that it got. */
export function readStream(recorder: ReaderRecorder, addresses: Addresses): void {
  const isSse = recorder.plan.transport === 'sse';
  const separator = isSse ? '\n\n' : '\n';
  let resumeAfter = '';

  function onMessage(message: StreamMessage, abort: AbortController): void {
    const { type = 'message', channel, position } = message;
    // After a reader has resumed, messages before the position in `subscribed` are still to come. So that position is ignored.
    if (!isSse && position !== undefined && (type !== 'subscribed' || resumeAfter === '')) resumeAfter = position;
    if (type === 'message') recorder.message(message as WireMessage);
    else if (type === 'subscribed') recorder.subscribed(channel, message.recovered === true, position);
    else if (type === 'gap') recorder.gap(channel, message.reason!, position);
    else if (type === 'close' || type === 'refused' || type === 'error') {
      recorder.state('closing', JSON.stringify(message));
      abort.abort();
    }
  }

  function parseEvent(block: string): StreamMessage | undefined {
    const field = (name: string) => new RegExp(`^${name}: *(.*)$`, 'm').exec(block)?.[1];
    resumeAfter = field('id') || resumeAfter;
    const data = field('data');
    return data === undefined ? undefined : { type: field('event') ?? 'message', ...JSON.parse(data) };
  }

  void askForever(recorder, addresses, async (url) => {
    const query = new URLSearchParams(recorder.channels.map((channel) => ['channel', channel]));
    if (recorder.plan.relay) query.set('relay', '1');
    if (resumeAfter !== '' && !isSse) query.set('after', resumeAfter);
    const abort = new AbortController();
    let timeout = setTimeout(() => abort.abort(), ANSWER_TIMEOUT_MS);
    try {
      const response = await request(`${url}/v1/subscribe?${query}`, abort.signal, {
        accept: isSse ? 'text/event-stream' : 'application/x-ndjson',
        ...(resumeAfter !== '' && isSse ? { 'last-event-id': resumeAfter } : {}),
      });
      addresses.resetDelay();
      recorder.state('connected', response.url);
      const decoder = new TextDecoder();
      let text = '';
      for await (const chunk of response.body!) {
        clearTimeout(timeout);
        timeout = setTimeout(() => abort.abort(), SILENCE_MAX_MS);
        const blocks = (text + decoder.decode(chunk, { stream: true })).split(separator);
        text = blocks.pop()!;
        for (const block of blocks) {
          const message = isSse ? parseEvent(block) : block === '' ? undefined : (JSON.parse(block) as StreamMessage);
          if (message !== undefined) onMessage(message, abort);
        }
      }
      return '';
    } finally {
      clearTimeout(timeout);
      abort.abort();
    }
  });
}
