/** A model behind the HTTP APIs of OpenAI and Anthropic. The first word of the last question says how it responds. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { json } from 'node:stream/consumers';

interface Prompt {
  readonly messages: readonly { readonly role: string; readonly content: string | readonly { text?: string }[] }[];
}

/** The events of a response before and after its text. */
interface Format {
  readonly text: readonly object[];
  end(reason: string): object[];
}

const choice = (delta: object, reason?: string): object => ({ choices: [{ index: 0, delta, finish_reason: reason }] });
const usage = { input_tokens: 1, output_tokens: 1 };
const WORDS = ['Some', ' text'];

const OPENAI: Format = { text: WORDS.map((content) => choice({ content })), end: (reason) => [choice({}, reason)] };
const ANTHROPIC: Format = {
  text: [
    { type: 'message_start', message: { usage } },
    { type: 'content_block_start', index: 0, content_block: { type: 'text', text: '' } },
    ...WORDS.map((text) => ({ type: 'content_block_delta', index: 0, delta: { type: 'text_delta', text } })),
  ],
  end: (reason) => [
    { type: 'content_block_stop', index: 0 },
    { type: 'message_delta', delta: { stop_reason: reason === 'stop' ? 'end_turn' : reason }, usage },
    { type: 'message_stop' },
  ],
};

export async function mockModel(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { messages } = (await json(request)) as Prompt;
  const { content } = messages.findLast(({ role }) => role === 'user')!;
  const [word, argument = ''] = (typeof content === 'string' ? content : content.at(-1)!.text!).split(' ');
  const format = request.url!.endsWith('/messages') ? ANTHROPIC : OPENAI;
  const send = (events: readonly object[]): void => {
    for (const event of events) response.write(`data: ${JSON.stringify(event)}\n\n`);
  };
  const failure = { type: 'error', error: { type: 'overloaded_error', message: 'Overloaded' } };

  if (word === 'refuse') return void response.writeHead(400).end(JSON.stringify(failure));
  response.writeHead(200, { 'content-type': 'text/event-stream' });
  if (word === 'use' && messages.at(-1)!.role === 'user') {
    const call = { index: 0, id: 'call', type: 'function', function: { name: argument, arguments: '{}' } };
    send([choice({ tool_calls: [call] }), ...format.end('tool_calls')]);
    return void response.end();
  }
  if (word === 'think') send([choice({ reasoning_content: 'Hmm' })]);
  if (word !== 'nothing') send(format.text);
  if (word === 'hang') return;
  if (word === 'fail') send([failure]);
  else if (word !== 'cut') send(format.end(word === 'end' ? argument : 'stop'));
  response.end();
}
