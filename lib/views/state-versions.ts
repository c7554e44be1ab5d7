/**
 * Gives components an immutable map, and a new one after each change, without copying all keys each time. The versions of a large
 * state share one base copy and the list of later changes, and each version sees only the changes up to its own.
 */

/** Up to this size a copy costs less than a render. */
const COPIED_KEYS_MAX = 1_000;

type Values = ReadonlyMap<string, unknown>;

interface Change {
  readonly key: string;
  /** undefined if the key was removed. */
  readonly value: unknown;
  /** Its index in the list of changes. */
  readonly index: number;
  /** The change of the same key before this one. */
  readonly earlier: Change | undefined;
}

export class StateVersions {
  /** The subscription changes this map in place. */
  readonly #current: Values;
  /** `newest` has the last change of each key. Undefined until `version` makes the next base copy. */
  #shared: { readonly base: Values; readonly changes: Change[]; readonly newest: Map<string, Change> } | undefined;

  constructor(current: Values) {
    this.#current = current;
  }

  /** `key` is undefined if any key may have changed. */
  onChange(key: string | undefined): void {
    const shared = this.#shared;
    // make a new copy after as many changes as there are keys, so that the amortized cost of a change is constant
    if (!shared || key === undefined || shared.changes.length > shared.base.size) this.#shared = undefined;
    else {
      const { changes, newest } = shared;
      const change = { key, value: this.#current.get(key), index: changes.length, earlier: newest.get(key) };
      changes.push(change);
      newest.set(key, change);
    }
  }

  version(): Values {
    const { size } = this.#current;
    if (size <= COPIED_KEYS_MAX) {
      this.#shared = undefined;
      return new Map(this.#current);
    }
    this.#shared ??= { base: new Map(this.#current), changes: [], newest: new Map() };
    const { base, changes, newest } = this.#shared;
    const { length } = changes;
    const get = (key: string): unknown => {
      let change = newest.get(key);
      while (change && change.index >= length) change = change.earlier;
      return change ? change.value : base.get(key);
    };
    return lazyMap({ size, get, has: (key) => get(key) !== undefined }, () => {
      const values = new Map(base);
      for (const { key, value } of changes.slice(0, length)) {
        if (value === undefined) values.delete(key);
        else values.set(key, value);
      }
      return values;
    });
  }
}

/** A map that answers `size`, `get` and `has` directly. Its other methods visit every key anyway, so they make the copy. */
function lazyMap(quick: Pick<Values, 'size' | 'get' | 'has'>, copy: () => Values): Values {
  let values: Values | undefined;
  return new Proxy(new Map(), {
    get(empty, name) {
      if (name === 'size' || name === 'get' || name === 'has') return quick[name];
      const member: unknown = Reflect.get(empty, name);
      const isMethod = typeof member === 'function' && name !== 'constructor';
      if (!isMethod) return member;
      values ??= copy();
      return member.bind(values);
    },
  });
}
