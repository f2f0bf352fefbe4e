/** Returns each limit together with the numbers just below and above it, where mistakes are most likely. */
export function boundaryValues(...limits: readonly number[]): number[] {
  return limits.flatMap((limit) => [limit - 1, limit, limit + 1]);
}
