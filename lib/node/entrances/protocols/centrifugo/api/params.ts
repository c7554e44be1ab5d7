/** Reads the parameters of a command. As in Centrifugo, a field that is absent or null has its empty value, and unknown ones are ignored. */

import { HalodError } from '../../../../../base/errors.js';
import { isOfSource } from '../../../../../core/delivery/grants.js';
import { checkChannel } from '../../../../../wire/names.js';

/** Unsupported methods and fields are refused, because ignoring them would not do what the caller meant. */
export function notAvailable(what: string): HalodError {
  return new HalodError('not-acceptable', `halod does not support ${what}`);
}

/** All methods throw a HalodError `bad-request` if the field has another type. */
export class Params {
  readonly #fields: Readonly<Record<string, unknown>>;

  constructor(value: unknown, name = 'a command') {
    if (typeof (value ?? {}) !== 'object' || Array.isArray(value)) throw wrongType(name, 'an object');
    this.#fields = (value ?? {}) as Record<string, unknown>;
  }

  get nonNullNames(): string[] {
    return Object.keys(this.#fields).filter((name) => this.#fields[name] !== null);
  }

  /** Unchecked; undefined if it is absent or null. */
  any(name: string): unknown {
    return this.#fields[name] ?? undefined;
  }

  text(name: string): string {
    const value = this.any(name) ?? '';
    if (typeof value !== 'string') throw wrongType(name, 'a string');
    return value;
  }

  flag(name: string): boolean {
    const value = this.any(name) ?? false;
    if (typeof value !== 'boolean') throw wrongType(name, 'true or false');
    return value;
  }

  integer(name: string): number {
    const value = this.any(name) ?? 0;
    if (!Number.isInteger(value)) throw wrongType(name, 'a whole number');
    return value as number;
  }

  list(name: string): readonly unknown[] {
    const value = this.any(name) ?? [];
    if (!Array.isArray(value)) throw wrongType(name, 'a list');
    return value;
  }

  texts(name: string): readonly string[] {
    const values = this.list(name);
    if (!values.every((value) => typeof value === 'string')) throw wrongType(name, 'a list of strings');
    return values as readonly string[];
  }

  object(name: string): Params | undefined {
    return this.any(name) === undefined ? undefined : new Params(this.any(name), name);
  }

  /** @throws HalodError `bad-channel` if the name is invalid or reserved */
  channel(): string {
    const channel = this.text('channel');
    checkChannel(channel);
    if (isOfSource(channel))
      throw new HalodError('bad-channel', 'the nodes keep the position of a source in this channel');
    return channel;
  }

  /** @throws HalodError `not-acceptable` if one of these fields is not empty */
  refuseIfSet(...names: readonly string[]): void {
    for (const name of names) {
      const value = this.any(name);
      const isSet = typeof value === 'object' ? Object.keys(value as object).length > 0 : Boolean(value);
      if (isSet) throw notAvailable(name);
    }
  }
}

function wrongType(name: string, type: string): HalodError {
  return new HalodError('bad-request', `${name} must be ${type}`);
}
