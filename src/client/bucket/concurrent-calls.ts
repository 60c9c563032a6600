/** Runs the calls of `getMany` and `setMany` concurrently. */

/** Calls that one `getMany` or `setMany` has in flight: enough to keep a connection busy. */
const MAX_CONCURRENT_CALLS = 1000;

/** Rejects with the first failure, after all calls in flight have settled. */
export async function mapConcurrently<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  const failures: unknown[] = [];
  let next = 0;
  const runner = async (): Promise<void> => {
    while (next < items.length && failures.length === 0) {
      const index = next++;
      try {
        results[index] = await work(items[index]!);
      } catch (error) {
        failures.push(error);
      }
    }
  };
  await Promise.all(Array.from({ length: Math.min(items.length, MAX_CONCURRENT_CALLS) }, runner));
  if (failures.length > 0) throw failures[0];
  return results;
}
