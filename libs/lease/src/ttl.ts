/** The longest TTL, as in etcd (server/lease/lessor.go): about 285 years. */
export const LEASE_TTL_SECONDS_MAX = 9_000_000_000;

/**
 * The shortest TTL that a cluster grants. A lease must outlive the election of a leader that can renew it. It
 * is computed when a grant is proposed; applying the grant uses the TTL in the log.
 *
 * @param electionTimeoutMs The minimum election timeout of the members.
 * @returns Whole seconds; 2 for etcd's default of 1000 ms, as in etcd.
 */
export function leaseTtlSecondsMin(electionTimeoutMs: number): number {
  return Math.ceil((1.5 * electionTimeoutMs) / 1000);
}
