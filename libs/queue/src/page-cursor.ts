// A cursor tells where the next page of a job list begins. Its core is a position: the sort key of the last
// job shown. People copy cursors by hand, and any text would be a valid position. So a cursor also contains
// the job state and the length of the position. Otherwise a truncated or wrong cursor could look like the end
// of the list.
import type { JobState } from "./job-record";

/** Returns the cursor for the page that starts after `position`. */
export function encodeCursor(state: JobState, position: string): string {
  return `${state}:${position.length}:${position}`;
}

export function cursorPosition(cursor: string): string {
  return cursor.split(":").slice(2).join(":");
}

/** Returns the error message for an invalid cursor, or `undefined` if the cursor is valid. */
export function cursorProblem(state: JobState, cursor: string | undefined): string | undefined {
  if (cursor === undefined || cursor === encodeCursor(state, cursorPosition(cursor))) return undefined;
  return `${JSON.stringify(cursor)} is not a position in the list of ${state} jobs. Give the one that the page before has returned`;
}
