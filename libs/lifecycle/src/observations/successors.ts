import {
  ANY_MARK,
  compareLogEnds,
  continuesLog,
  hasOutlived,
  isSameCluster,
  isSourceOf,
  recoveryConfirmedAt,
  sortTopologically,
  recoveryIdOf,
  findReplacement,
  supersedes,
  type Ancestor,
  type Fork,
  type Lineage,
} from "@quorate/lineage";
import type { PeerServerInfo } from "../inputs";
import type { MemberRecord, OtherSide } from "../record";
import { parseClusterIdSuffix } from "./server-infos";

/** A member of another cluster that this member has detected. */
export interface ForeignMember {
  readonly lineage: Lineage;
  /** The member's peer URL, or its name if the members share external brokers. */
  readonly where: string;
  /** The member's peer URL. `undefined` with external brokers, where members don't listen at peer URLs. */
  readonly peerUrl?: string | undefined;
}

/**
 * A member of a successor cluster: a cluster that a recovery or a failover has created to replace this
 * member's cluster.
 */
export interface Successor extends ForeignMember {
  /** Identifies the recovery that created the successor cluster. */
  readonly recovery: OtherSide;
  /**
   * The operator has accepted losing the writes that this member's cluster took up to this time. `undefined`
   * if an old release made the recovery and recorded no time.
   */
  readonly lossConfirmedUntil: number | undefined;
  /**
   * The branch point: the last entry of this cluster's log that the recovery carried over into the successor
   * cluster. `undefined` if it is unknown.
   */
  readonly fork: Fork | undefined;
  /**
   * Whether the successor cluster (the one that the recovery created) continues this cluster's Raft log. If
   * so, a member can switch to it and keep its data.
   */
  readonly continuesLog: boolean;
  readonly isFailover: boolean;
  /**
   * The data with which the successor cluster (the one that the recovery created) began.
   * - "predecessor-log": this cluster's log, up to the entry `fork`.
   * - "common-ancestor": both clusters were recovered from the same earlier cluster, and the successor began
   *   with no more data than this cluster did.
   * - "unknown": anything else, such as the data of a later cluster. A successor that has not recorded its
   *   first revision always counts as "unknown", because its recovery can't be cancelled.
   */
  readonly beganWith: "predecessor-log" | "common-ancestor" | "unknown";
  /**
   * Whether the recovery may have been meant to replace not this member's cluster, but another one with the
   * same id. That is possible if the recovery knew only the id of the cluster to replace, or knew that
   * cluster only from a backup.
   */
  readonly mayTargetOtherCluster: boolean;
}

export function toForeignMembers(serverInfos: readonly PeerServerInfo[]): ForeignMember[] {
  return serverInfos.map((serverInfo) => ({
    lineage: { clusterId: parseClusterIdSuffix(serverInfo) ?? 0n, ancestors: serverInfo.ancestors },
    where: serverInfo.url,
    peerUrl: serverInfo.url,
  }));
}

/**
 * Returns those `members` that belong to a successor cluster, one that a recovery has created to replace the
 * cluster `ownLineage`.
 *
 * Members of the newest cluster come first. Within a cluster, members are sorted by when the operator last
 * confirmed the recovery, as far as each member knows, latest first. A recovery is void if `ownLineage` has
 * taken writes after it. Members of such a recovery's cluster come last, so that they don't hide a recovery
 * that still needs a reaction.
 */
export function selectSuccessors(members: readonly ForeignMember[], ownLineage: Lineage): Successor[] {
  const successors = members
    .flatMap((member) => {
      const ownAsAncestor = findReplacement(member.lineage, ownLineage);
      return ownAsAncestor === undefined ? [] : [toSuccessor(member, ownAsAncestor, ownLineage)];
    })
    .sort(
      (a, b) =>
        Number(a.fork === undefined) - Number(b.fork === undefined) ||
        (b.lossConfirmedUntil ?? 0) - (a.lossConfirmedUntil ?? 0) ||
        recoveryConfirmedAt(b.lineage) - recoveryConfirmedAt(a.lineage),
    );
  return sortTopologically(successors, (one, other) => supersedes(one.lineage, other.lineage)).sort(
    (a, b) => Number(hasOutlived(ownLineage, a.lineage)) - Number(hasOutlived(ownLineage, b.lineage)),
  );
}

/**
 * Whether this cluster must react to a successor cluster, which claims to replace it. The claim is ignored
 * only if two things hold: an operator has restored this cluster on purpose, and the recovery may have been
 * meant for a different cluster with the same id.
 */
export function mustReactTo(
  { mayTargetOtherCluster }: Successor,
  { etcdRestore }: MemberRecord,
  ownLineage: Lineage,
): boolean {
  return !mayTargetOtherCluster || etcdRestore.revivedClusterId !== ownLineage.clusterId;
}

/**
 * Builds the description of a member of a successor cluster (one that a recovery created to replace this
 * cluster).
 *
 * @param ownAsAncestor The entry for this cluster in the successor's list of replaced clusters.
 */
function toSuccessor(member: ForeignMember, ownAsAncestor: Ancestor, ownLineage: Lineage): Successor {
  const { lineage } = member;
  return {
    ...member,
    recovery: { ...recoveryIdOf(lineage), nextRevision: lineage.ancestors[0]?.nextRevision },
    lossConfirmedUntil: ownAsAncestor.replacedAt,
    fork: ownAsAncestor.fork,
    // The successor cluster may result from several recoveries in a row. A later recovery may have started
    // from a backup or another copy, and so have begun a new log. Therefore the successor continues this
    // cluster's log only if it was made directly from this cluster's data.
    continuesLog: isSourceOf(lineage, ownAsAncestor) && continuesLog(ownAsAncestor),
    isFailover: ownAsAncestor.isFailover === true,
    beganWith: classifyInitialData(lineage, ownAsAncestor, ownLineage),
    mayTargetOtherCluster: ownAsAncestor.mark === ANY_MARK || !continuesLog(ownAsAncestor),
  };
}

function classifyInitialData(
  successor: Lineage,
  ownAsAncestor: Ancestor,
  ownLineage: Lineage,
): Successor["beganWith"] {
  const [successorSource] = successor.ancestors;
  if (successorSource?.nextRevision === undefined || successorSource.fork === undefined) return "unknown";
  if (isSourceOf(successor, ownAsAncestor)) return "predecessor-log";
  const [ownSource] = ownLineage.ancestors;
  const hasAllInitialDataOfSuccessor =
    ownSource?.fork !== undefined &&
    isSameCluster(ownSource, successorSource) &&
    compareLogEnds(ownSource.fork, successorSource.fork) >= 0;
  return hasAllInitialDataOfSuccessor ? "common-ancestor" : "unknown";
}
