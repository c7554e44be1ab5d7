/**
 * Pushes the item, but returns a new list in place of an empty one. V8 reserves room for 17 items at the first push, which is too
 * much for the many lists that never get a second item. It is not for numbers, which V8 would then store as objects.
 */
export function appended<T extends object>(list: T[], item: T): T[] {
  if (list.length === 0) return [item];
  list.push(item);
  return list;
}
