const UUID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/**
 * Whether a file is an unfinished blob of an earlier build, which named such files only by a UUID. The name
 * doesn't say which directory the blob belongs to, so the sweep of any directory removes the file.
 */
export function isUnfinishedWithoutDirectory(fileName: string): boolean {
  return UUID.test(fileName);
}
