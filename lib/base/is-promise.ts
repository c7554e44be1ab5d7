/** Use this instead of `instanceof`, which misses native promises once a library such as zone.js has replaced the global class. */
export function isPromise<T>(value: T | Promise<T>): value is Promise<T> {
  return typeof (value as Promise<T> | null | undefined)?.then === 'function';
}
