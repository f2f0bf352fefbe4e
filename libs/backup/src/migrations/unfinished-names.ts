const UUID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/**
 * Earlier builds named the file of an unfinished blob only by a UUID. It has no directory, so the sweep of
 * any directory removes it.
 */
export function isUnfinishedWithoutDirectory(file: string): boolean {
  return UUID.test(file);
}
