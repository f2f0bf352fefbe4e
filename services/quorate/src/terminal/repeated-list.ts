/**
 * Parses a flag whose value is a comma-separated list. If the flag is repeated, new items are appended to the
 * earlier list, without duplicates.
 */
export function parseRepeatedListFlag(value: string, earlierList: string | undefined): string {
  const items = earlierList?.split(",") ?? [];
  return [...items, ...value.split(",").filter((item) => !items.includes(item))].join();
}
