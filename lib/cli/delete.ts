/** `halod delete`: deletes one message of a channel, or its whole history. */
import { checkArgument } from './arguments.js';
import { escaped, printJson, printLine } from './output.js';
import { type CommonOptions, call, pathOf } from './request.js';

export async function runDelete(
  channel: string,
  id: string | undefined,
  options: CommonOptions & { readonly as?: string },
): Promise<void> {
  checkArgument('channel', channel);
  if (id !== undefined) checkArgument('id', id);
  const answer = await call<object>(options, pathOf('history', channel, id, options.as), undefined, {
    method: 'DELETE',
  });
  if (options.json) return printJson(answer);
  const what = id === undefined ? 'the history' : `message ${escaped(id)}`;
  const condition = options.as === undefined ? '' : ` if ${escaped(options.as)} sent it`;
  printLine(`${what} of ${escaped(channel)} is deleted${condition}`);
}
