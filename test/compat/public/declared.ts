/** The lines of the list that the source code declares: exports, frames, events, options, and codes. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CLOSE, ERRORS } from '../../../lib/base/errors.js';
import { EXIT } from '../../../lib/cli/failure.js';
import { OPTIONS } from '../../../lib/config/options.js';
import { ROOT } from '../../architecture/sources.js';
import { programOf, TypeLines } from './types.js';

export function declaredLines(): string[] {
  return [
    ...typeLines(),
    // the flag, the variable and the key in a config file are all derived from the name
    ...OPTIONS.map((spec) => `option ${spec.name}: defaults to ${JSON.stringify(spec.default)}`),
    ...Object.entries(ERRORS).map(([code, { status, retry }]) => `error ${code}: has status ${status}, retry ${retry}`),
    ...Object.entries(CLOSE).map(([name, code]) => `close ${name}: has code ${code}`),
    ...Object.entries(EXIT).map(([name, code]) => `exit ${name}: has code ${code}`),
  ];
}

function typeLines(): Iterable<string> {
  const { exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  const entries: Record<string, string> = {};
  for (const [path, { types }] of Object.entries<{ types?: string }>(exports))
    if (types !== undefined) entries[join('halod', path)] = join(ROOT, types.replace(/^\.\/dist|\.d(?=\.ts$)/g, ''));
  const [frames, cli] = [join(ROOT, 'lib/wire/messages.ts'), join(ROOT, 'lib/cli')];
  // the bindings import the client by its public name
  const paths = { 'halod/client': [join(ROOT, 'lib/client/index.ts')] };
  const program = programOf([...Object.values(entries), frames, join(cli, 'main.ts')], { paths });
  const types = new TypeLines(program);
  types.addExports(entries);
  types.addNamed('frame from client', frames, 'ClientMessage', 'in');
  types.addNamed('frame from node', frames, 'ServerMessage', 'out');
  // commands.ts cannot make a command print all of them
  const commands = program.getSourceFiles().filter(({ fileName }) => fileName.startsWith(cli));
  types.addEventsPassedTo('printed ', 'printJson', commands);
  return types.lines;
}
