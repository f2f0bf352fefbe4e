/** The longest TTL, as in etcd (server/lease/lessor.go): about 285 years. */
export const LEASE_TTL_SECONDS_MAX = 9_000_000_000;

/**
 * Returns the shortest TTL that a cluster grants. A lease must last longer than an election, because only a
 * leader can renew it. The minimum is enforced when a grant is proposed. Applying the grant uses the TTL in
 * the log entry.
 *
 * @param electionTimeoutMs The minimum election timeout of the members.
 * @returns Whole seconds; 2 for etcd's default of 1000 ms, as in etcd.
 */
export function leaseTtlSecondsMin(electionTimeoutMs: number): number {
  return Math.ceil((1.5 * electionTimeoutMs) / 1000);
}
