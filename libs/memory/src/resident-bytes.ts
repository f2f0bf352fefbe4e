let lastRss = 0;

/**
 * Returns the RSS of this process. Node must open a file to read the RSS. If that fails because no file
 * descriptor is free, the previous value is returned.
 */
export function residentBytes(): number {
  try {
    return (lastRss = process.memoryUsage.rss());
  } catch {
    return lastRss;
  }
}
