/**
 * The number of election timeouts after which the leader counts as lost, as in etcd. Even an election with a
 * split vote is over by then.
 */
const ELECTION_TIMEOUTS_UNTIL_LEADER_LOST = 3;
/**
 * The extra failover time in a cluster with a witness. The surviving half of the voters may wait for three
 * election timeouts before it claims the witness. After that, it still needs round trips to the witness
 * store, and an election.
 */
const WITNESS_EXTRA_FAILOVER_TIME = { electionTimeouts: 1, ms: 2000 };

/**
 * Returns how long a cluster may be without a leader before its clients are told. After this time, watches
 * that require a leader, lease renewals and the watches of NATS applications are all ended. The time is long
 * enough that none of them ends during a successful failover.
 */
export function leaderLostAfterMs(electionTimeoutMs: number, hasWitness: boolean): number {
  const witnessClaimMs = hasWitness
    ? WITNESS_EXTRA_FAILOVER_TIME.electionTimeouts * electionTimeoutMs + WITNESS_EXTRA_FAILOVER_TIME.ms
    : 0;
  return ELECTION_TIMEOUTS_UNTIL_LEADER_LOST * electionTimeoutMs + witnessClaimMs;
}
