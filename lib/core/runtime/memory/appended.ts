/**
 * Pushes the item and returns the list, or returns a new list if it was empty. V8 reserves room for 17 items at the first push,
 * which is too much for the many lists that never get a second item. Do not use it for numbers, which V8 would then box.
 */
export function appended<T extends object>(list: T[], item: T): T[] {
  if (list.length === 0) return [item];
  list.push(item);
  return list;
}
