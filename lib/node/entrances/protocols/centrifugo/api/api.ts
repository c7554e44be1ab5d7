/**
 * Centrifugo's server API, in its three forms: one command at `/api/METHOD`, a list of them at `/api/batch`, and the older form at
 * `/api`, which Go's library gocent uses: a command on each line. A failed command is reported in the body, with the status 200.
 */
import { HalodError } from '../../../../../base/errors.js';
import { parseCommands } from '../../../../../wire/json.js';
import type { ApiCommand, CommandQueue } from './command-queue.js';
import { isMethod } from './methods.js';
import { Params } from './params.js';
import { replyJson } from './reply.js';

/**
 * Adds the commands to the queue at once, and resolves with the body of the answer. `method` is '' at `/api`.
 * @throws HalodError if the request as a whole is not valid
 */
export async function callApi(method: string, body: string, queue: CommandQueue): Promise<string> {
  if (method !== '' && method !== 'batch' && !isMethod(method))
    throw new HalodError('not-found', `the server API has no method ${JSON.stringify(method.slice(0, 64))}`);
  const values = parseCommands(body);
  if (values.length === 0 || (values.length > 1 && method !== ''))
    throw new HalodError('bad-json', 'the body must be a JSON object');
  const request = new Params(values[0]);

  if (method === 'batch') {
    const commands = request.list('commands').map(commandOfBatch);
    const replies = await queue.run(commands, { isParallel: request.flag('parallel') });
    return `{"replies":[${replies.map((reply, i) => replyJson(reply, commands[i]!.method)).join(',')}]}`;
  }
  if (method !== '') return replyJson((await queue.run([{ method, params: request }]))[0]!);

  const lines = values.map((value) => new Params(value));
  const ids = lines.map((line) => line.integer('id'));
  const replies = await queue.run(lines.map(commandOfLine));
  return replies.map((reply, i) => replyJson(reply, 'result', ids[i])).join('\n');
}

/** `{"publish":{…}}`. An unknown method becomes '', which is answered with "method not found". */
function commandOfBatch(value: unknown): ApiCommand {
  const command = new Params(value);
  const method = command.nonNullNames.find(isMethod) ?? '';
  return { method, params: new Params(command.any(method)) };
}

/** `{"method":"publish","params":{…}}` */
function commandOfLine(line: Params): ApiCommand {
  return { method: line.text('method').toLowerCase() || 'publish', params: new Params(line.any('params')) };
}
