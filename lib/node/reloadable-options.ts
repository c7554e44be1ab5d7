/** Lets a running node use the hooks and schemas of a module that was reloaded. Every option that is a function is a hook. */
import type { StandardSchema } from '../config/options.js';
import { resultOf } from './access/auth/validate.js';
import type { CreateNodeOptions } from './create-node.js';

type Hook = (...args: unknown[]) => unknown;

export class ReloadableOptions {
  /** The options to start the node with. Their hooks and schemas call the latest version. */
  readonly forNode: CreateNodeOptions;
  readonly #hooks = new Map<string, Hook>();
  /** By the pattern in `channels`. */
  readonly #schemas = new Map<string, StandardSchema>();
  readonly #outlines: Map<string, string>;

  constructor(options: CreateNodeOptions) {
    this.#outlines = outlinesOf(options);
    this.reload(options);
    const hooks: Record<string, Hook> = {};
    for (const name of this.#hooks.keys()) hooks[name] = (...args) => this.#hooks.get(name)!(...args);
    const channels = { ...options.channels };
    for (const [pattern, first] of this.#schemas) {
      const validate = (data: unknown) => resultOf(this.#schemas.get(pattern)!, data);
      channels[pattern] = { ...channels[pattern], schema: { '~standard': { ...first['~standard'], validate } } };
    }
    this.forNode = { ...options, ...hooks, ...(this.#schemas.size > 0 && { channels }) };
  }

  reload(options: CreateNodeOptions): void {
    for (const [name, value] of Object.entries(options)) if (typeof value === 'function') this.#hooks.set(name, value);
    for (const [pattern, rule] of Object.entries(options.channels ?? {}))
      if (isSchema(rule?.schema)) this.#schemas.set(pattern, rule.schema);
  }

  /** The names of the options that differ in a way that `reload` cannot apply, such as a hook that is new or missing. */
  needingRestart(options: CreateNodeOptions): string[] {
    const outlines = outlinesOf(options);
    const names = new Set([...this.#outlines.keys(), ...outlines.keys()]);
    return [...names].filter((name) => outlines.get(name) !== this.#outlines.get(name));
  }
}

function isSchema(value: unknown): value is StandardSchema {
  return typeof (value as Partial<StandardSchema> | null)?.['~standard']?.validate === 'function';
}

/** Each option as JSON without its code, because every bundle has its own version of that. */
function outlinesOf(options: CreateNodeOptions): Map<string, string> {
  function withoutCode(this: Record<string, unknown>, key: string, value: unknown): unknown {
    // `value` is the result of `toJSON`, which some schemas have
    if (isSchema(this[key]) || typeof value === 'function') return 'code';
    return typeof value === 'bigint' ? String(value) : value;
  }
  return new Map(Object.entries(options).map(([name, value]) => [name, JSON.stringify(value, withoutCode)]));
}
