/** The error for invalid options. It has its own file so that `halod/token` does not load the table of options. */

/** The error with which `createNode` rejects if an option is not valid. */
export class OptionError extends Error {
  /** The name of the class. */
  override readonly name = 'OptionError';
  /** The code, which is the same for all options. */
  readonly code = 'bad-option';
  /** The option, as you have spelled it: a field of `createNode`, `--port`, `HALOD_PORT` or `port in halod.json`. */
  readonly option: string;

  /** @internal */
  constructor(option: string, message: string) {
    super(message);
    this.option = option;
  }

  /**
   * Makes `instanceof` also true for the errors of another copy of halod, such as one in a bundle.
   * @internal
   */
  static override [Symbol.hasInstance](value: unknown): boolean {
    // biome-ignore-start lint/complexity/noThisInStatic: subclasses inherit this method, and keep the usual test
    return (
      super[Symbol.hasInstance](value) ||
      (this === OptionError && value instanceof Error && value.name === 'OptionError' && 'option' in value)
    );
    // biome-ignore-end lint/complexity/noThisInStatic: see above
  }
}
