/** What the commands of all benchmarks share: the option `--extend`, parsers for options, errors in one line, and exit codes. */
import { Command, InvalidArgumentError } from 'commander';
import { describeFailure, EXIT } from '../../lib/cli/failure.js';
import { describeMachine } from './machine.js';

export function benchmark(script: string, description: string): Command {
  return new Command(script.includes(' -- ') ? `npm run ${script}` : `npm run ${script} --`)
    .description(description)
    .option('--extend', 'keep the results of earlier runs in bench/out that this one does not measure again');
}

/** A parser for an option. */
export function wholeNumber(min: number, max = Number.MAX_SAFE_INTEGER) {
  return (text: string): number => {
    const value = Number(text);
    if (Number.isInteger(value) && value >= min && value <= max) return value;
    throw new InvalidArgumentError(
      `It must be a whole number from ${min}${max < Number.MAX_SAFE_INTEGER ? ` to ${max}` : ''}.`,
    );
  };
}

/** A parser for an option that takes one or more of `names`, separated by commas. */
export function oneOrMore<T extends string>(names: readonly T[]) {
  return (text: string): T[] =>
    text.split(',').map((name) => {
      if ((names as readonly string[]).includes(name)) return name as T;
      throw new InvalidArgumentError(`'${name}' is not one of ${names.join(', ')}.`);
    });
}

/** The origin of a result: the command as it was called, the date, and the machine. */
export function originOf(command: Command): string {
  const args = process.argv.slice(2).filter((arg) => !['--extend', '--resume'].includes(arg));
  // without arguments, the `--` at the end of the name is left out
  const commandLine = `${command.name()} ${args.join(' ')}`.replace(/( --)? $/, '');
  return `\`${commandLine}\`, ${new Date().toISOString().slice(0, 10)}, ${describeMachine()}`;
}

/** Parses the arguments, runs `action`, and exits. `action` resolves with false if a goal was missed or a guarantee broken. */
export async function run<Options extends object>(
  command: Command,
  action: (options: Options, args: string[]) => Promise<boolean>,
): Promise<never> {
  // The developer's own settings for nodes must not affect the nodes of a benchmark.
  for (const name of Object.keys(process.env)) if (name.startsWith('HALOD_')) delete process.env[name];
  command.parse();
  try {
    const isFine = await action(command.opts<Options>(), command.args);
    process.exit(isFine ? EXIT.done : EXIT.failed);
  } catch (error) {
    // without the error's code, which would call every mistake in the options or the setup "internal"
    const { message, stack, exitCode } = describeFailure(error);
    console.error(`error: ${(process.env['DEBUG'] && stack) || message}`);
    process.exit(exitCode);
  }
}
