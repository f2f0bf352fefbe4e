/** The length of the window in which at most `perSecondMax` leases may expire, in milliseconds. */
const WINDOW_MS = 1000;

/**
 * Postpones deadlines so that no second has more than `perSecondMax` of them. After a change of leader all
 * leases are refreshed at once. Without this they would also expire at once, with all their keys and watch
 * events.
 *
 * @param deadlines In milliseconds, ascending.
 * @returns The new deadlines, ascending. None is earlier than before.
 */
export function spreadDeadlines(deadlines: readonly number[], perSecondMax: number): number[] {
  const newDeadlines: number[] = [];
  for (const [index, deadline] of deadlines.entries()) {
    const windowStart = newDeadlines[index - perSecondMax];
    newDeadlines.push(windowStart === undefined ? deadline : Math.max(deadline, windowStart + WINDOW_MS));
  }
  return newDeadlines;
}
