/** Asks the app many questions about one client. */

/** The app gets at most this many of them at a time. */
const OPEN_QUESTIONS_MAX = 16;

/** Calls `ask` for each item with limited concurrency, because one request may name a thousand channels. */
export async function askAll<T>(items: readonly T[], ask: (item: T) => Promise<unknown>): Promise<void> {
  // all calls of `work` take their next item from the same iterator
  const remaining = items.values();
  const work = async (): Promise<void> => {
    for (const item of remaining) await ask(item);
  };
  await Promise.all(Array.from({ length: Math.min(OPEN_QUESTIONS_MAX, items.length) }, work));
}

/** Like `askAll`, but a failure does not keep the other items from being asked. Rejects with the first one at the end. */
export async function askEach<T>(items: readonly T[], ask: (item: T) => Promise<unknown>): Promise<void> {
  const failures: unknown[] = [];
  await askAll(items, (item) => ask(item).catch((error: unknown) => failures.push(error)));
  if (failures.length > 0) throw failures[0];
}
