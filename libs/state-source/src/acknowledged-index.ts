/**
 * Finds a log index that a state must reach to hold every write that was acknowledged before the members were asked.
 *
 * The members that answer may lag, replay their logs, or be cut off with a deposed leader. But every acknowledged write is in the logs of a
 * quorum. So if the answering voters meet every quorum, the most up-to-date of their logs has all such writes. A read index would prove the
 * same, but needs a leader, and an agent may not send reads.
 */
import { couldBeQuorum, hasVote, meetsEveryQuorum, type VoterSets } from "@quorate/quorum";
import type { NodeStatus } from "@quorate/wire";

export class AcknowledgedIndex {
  /** The end of the leader's log when it was first seen in its term. The entries of all earlier terms lie before. */
  #inherited: { readonly leadership: string; readonly index: number } | undefined;

  /** @param statuses Of one survey. @returns `undefined` if other members may have taken writes without these. */
  of(statuses: readonly NodeStatus[]): number | undefined {
    const whole = statuses.filter(({ repairing }) => !repairing);
    const voters = voterSetsIn(statuses);
    if (voters.incoming.length === 0) return undefined;
    const answers = (member: bigint): boolean => whole.some(({ memberId }) => memberId === member);
    const leader = whole.find(
      ({ memberId, leader: known, term }) => known === memberId && statuses.every((one) => one.term <= term),
    );
    // The other half can't serve while this one has the witness's claim.
    const servesAlone = leader?.witness === "claimed" && couldBeQuorum(voters, answers);
    if (!servesAlone && !meetsEveryQuorum(voters, answers)) return undefined;
    if (leader === undefined) return whole.toSorted(byLogEnd).at(-1)!.lastIndex;
    // A busy leader never has its whole log applied. But it acknowledges a write of its own term only after it has applied it.
    const leadership = `${leader.clusterId} ${leader.memberId} ${leader.incarnation} ${leader.term}`;
    if (this.#inherited?.leadership !== leadership || leader.lastIndex < this.#inherited.index)
      this.#inherited = { leadership, index: leader.lastIndex };
    return Math.max(this.#inherited.index, leader.appliedIndex);
  }
}

/** Returns the voters by the member that has applied most. */
export function voterSetsIn(statuses: readonly NodeStatus[]): VoterSets<bigint> {
  const { joint, members } = statuses.reduce((one, other) =>
    one.appliedIndex >= other.appliedIndex ? one : other,
  );
  const [object] = statuses.flatMap(({ witnessObjects = [] }) => witnessObjects);
  const incoming = members.filter(hasVote).map(({ id }) => id);
  return {
    ...(joint ?? { incoming, outgoing: [] }),
    ...(object !== undefined && { incomingObject: object, outgoingObject: object }),
  };
}

function byLogEnd(one: NodeStatus, other: NodeStatus): number {
  return (one.lastTerm ?? 0) - (other.lastTerm ?? 0) || one.lastIndex - other.lastIndex;
}
