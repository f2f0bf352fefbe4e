/**
 * Finds a log index that a state must reach to hold every write that was acknowledged before the members were
 * asked.
 *
 * The members that answer may lag, replay their logs, or be cut off with a deposed leader. But every
 * acknowledged write is in the logs of a quorum. So if every quorum contains a voter that answers, the most
 * up-to-date of their logs has all such writes. A read index would prove the same, but needs a leader, and an
 * agent that makes backups is not permitted to send reads.
 */
import { couldBeQuorum, hasVote, intersectsEveryQuorum, type VoterSets } from "@quorate/quorum";
import type { NodeStatus } from "@quorate/wire";

export class AcknowledgedIndex {
  /**
   * The leader's last log index when this object first saw the leader in its current term. The entries of all
   * earlier terms are at or before this index. `leadership` identifies the leader and its term.
   */
  #termStart: { readonly leadership: string; readonly index: number } | undefined;

  /**
   * Computes the index that covers every acknowledged write.
   *
   * @param statuses The statuses from one query of all members.
   * @returns `undefined` if the members that did not respond may have accepted writes on their own.
   */
  compute(statuses: readonly NodeStatus[]): number | undefined {
    const intactStatuses = statuses.filter(({ repairing }) => !repairing);
    const voters = newestVoterSets(statuses);
    if (voters.incoming.length === 0) return undefined;
    const hasResponded = (member: bigint): boolean =>
      intactStatuses.some(({ memberId }) => memberId === member);
    const leader = intactStatuses.find(
      ({ memberId, leader: knownLeader, term }) =>
        knownLeader === memberId && statuses.every((other) => other.term <= term),
    );
    // Degraded mode: the leader's half of the voters has claimed the witness (the tie-breaker), so the other
    // half can't serve writes.
    const isServingInDegradedMode = leader?.witness === "claimed" && couldBeQuorum(voters, hasResponded);
    if (!isServingInDegradedMode && !intersectsEveryQuorum(voters, hasResponded)) return undefined;
    if (leader === undefined) return intactStatuses.toSorted(compareByLogEnd).at(-1)!.lastIndex;
    // A busy leader has never applied its whole log, so requiring its last index would be too strict. For
    // writes of the leader's own term the applied index is enough, because the leader applies a write before
    // acknowledging it.
    const leadershipKey = `${leader.clusterId} ${leader.memberId} ${leader.incarnation} ${leader.term}`;
    if (this.#termStart?.leadership !== leadershipKey || leader.lastIndex < this.#termStart.index)
      this.#termStart = { leadership: leadershipKey, index: leader.lastIndex };
    return Math.max(this.#termStart.index, leader.appliedIndex);
  }
}

/** Returns the voter sets according to the member with the highest applied index. */
export function newestVoterSets(statuses: readonly NodeStatus[]): VoterSets<bigint> {
  const { joint, members } = statuses.reduce((newest, other) =>
    newest.appliedIndex >= other.appliedIndex ? newest : other,
  );
  const [witnessKey] = statuses.flatMap(({ witnessObjects = [] }) => witnessObjects);
  const incoming = members.filter(hasVote).map(({ id }) => id);
  return {
    ...(joint ?? { incoming, outgoing: [] }),
    ...(witnessKey !== undefined && { incomingObject: witnessKey, outgoingObject: witnessKey }),
  };
}

function compareByLogEnd(a: NodeStatus, b: NodeStatus): number {
  return (a.lastTerm ?? 0) - (b.lastTerm ?? 0) || a.lastIndex - b.lastIndex;
}
