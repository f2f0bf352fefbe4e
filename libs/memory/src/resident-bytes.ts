let last = 0;

/** Returns the resident memory of this process. Node opens a file for it, so the last value stands in while descriptors are used up. */
export function residentBytes(): number {
  try {
    return (last = process.memoryUsage.rss());
  } catch {
    return last;
  }
}
