/** Lets several test files share a worker of AVA. The tests of one file run concurrently as usual, but the files take turns. */
import anyTest, { type ExecutionContext, type TestFn } from 'ava';

type Declare = (title: string, body: (t: ExecutionContext) => void) => void;

const SEPARATOR = ' › ';
const test = anyTest as TestFn<{ end(): void }>;
const begun: { readonly file: string; readonly ended: Promise<void> }[] = [];

// AVA calls this hook for all concurrent tests at once, in the order of their declarations.
test.beforeEach(async (t) => {
  const file = t.title.split(SEPARATOR)[0]!;
  const earlier = begun.filter((other) => other.file !== file);
  const ended = new Promise<void>((resolve) => {
    t.context.end = resolve;
  });
  begun.push({ file, ended });
  await Promise.all(earlier.map((other) => other.ended));
});

test.afterEach.always((t) => t.context.end());

/** Stands in for AVA's `test` in one file, and puts the name of the file before each title. */
export function testsOf(file: string): Declare & { serial: Declare } {
  function named(declare: Declare): Declare {
    return (title, ...rest) => declare(file + SEPARATOR + title, ...rest);
  }
  return Object.assign(named(test), { serial: named(test.serial) });
}
