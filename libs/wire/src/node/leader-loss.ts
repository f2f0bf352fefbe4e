/**
 * The election timeouts after which the leader counts as lost, as in etcd. Even an election with a split vote
 * is over by then.
 */
const ELECTION_TIMEOUTS = 3;
/**
 * The extra time for a cluster with a witness. Half of the voters may wait for three election timeouts before
 * they claim the witness. Then they need the witness's store, and an election.
 */
const WITNESS_CLAIM_TIME = { electionTimeouts: 1, ms: 2000 };

/**
 * Returns how long a cluster may be without a leader before its clients are told. Watches that require a
 * leader, lease renewals and the watches of applications all end by this rule, so none of them ends during a
 * failover that succeeds.
 */
export function leaderLostAfterMs(electionTimeoutMs: number, hasWitness: boolean): number {
  const claimMs = hasWitness
    ? WITNESS_CLAIM_TIME.electionTimeouts * electionTimeoutMs + WITNESS_CLAIM_TIME.ms
    : 0;
  return ELECTION_TIMEOUTS * electionTimeoutMs + claimMs;
}
