/** Parses a flag that takes a list with commas. A repeated flag adds its new items to the list. */
export function repeatedList(value: string, earlier: string | undefined): string {
  const items = earlier?.split(",") ?? [];
  return [...items, ...value.split(",").filter((item) => !items.includes(item))].join();
}
