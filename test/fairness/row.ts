/** One row of the table in shared-stores.long.test.ts. */
import type { ExecutionContext } from 'ava';
import { LIMITS } from '../../lib/base/limits.js';

/** Whether each of the three was served, or has kept what it had, after `eve` has tried to take the whole store. */
export interface Served {
  readonly eve: boolean;
  readonly bob: boolean;
  readonly app: boolean;
}

export type StoreRow = readonly [store: string, fill: (t: ExecutionContext) => Served | Promise<Served>];

/** Asks about each of the three in turn. The app's user is ''. */
export function servedBy(isServed: (user: string) => boolean): Served {
  return { eve: isServed('eve'), bob: isServed('bob'), app: isServed('') };
}

export async function servedLaterBy(isServed: (user: string) => Promise<boolean>): Promise<Served> {
  return { eve: await isServed('eve'), bob: await isServed('bob'), app: await isServed('') };
}

/** Lowers a fixed limit until the end of the test, so that its store fills quickly. Returns the new limit. */
export function lowered(t: ExecutionContext, name: keyof typeof LIMITS): number {
  const original = LIMITS[name];
  t.teardown(() => void Object.assign(LIMITS, { [name]: original }));
  Object.assign(LIMITS, { [name]: 500 });
  return LIMITS[name];
}

export function times<T>(count: number, make: (i: number) => T): T[] {
  return Array.from({ length: count }, (_, i) => make(i));
}
