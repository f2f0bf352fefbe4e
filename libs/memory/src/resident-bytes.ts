let lastRss = 0;

/**
 * Returns the RSS of this process. Node opens a file to read it, so the last value is returned while no file
 * descriptor is free.
 */
export function residentBytes(): number {
  try {
    return (lastRss = process.memoryUsage.rss());
  } catch {
    return lastRss;
  }
}
