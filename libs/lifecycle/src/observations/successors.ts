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
  /** Its peer URL, or on shared brokers its name. */
  readonly where: string;
  /** `undefined` on shared brokers, where no member can be found by an address. */
  readonly peerUrl?: string | undefined;
}

/** A member of a cluster that the operator has put in the place of this one. */
export interface Successor extends ForeignMember {
  readonly recovery: OtherSide;
  /**
   * The operator has given up this cluster's writes up to this time. `undefined` if an early build recorded
   * no time.
   */
  readonly lossConfirmedUntil: number | undefined;
  /** The last entry of this cluster's log that the successor has, if that is known. */
  readonly fork: Fork | undefined;
  /**
   * Whether the successor's log continues this cluster's log, so that a member can follow it with its data.
   */
  readonly continuesLog: boolean;
  readonly isFailover: boolean;
  /**
   * The data that the successor began with.
   * - "predecessor-log": this cluster's log up to `fork`.
   * - "common-ancestor": no more than this cluster began with, which was recovered from the same ancestor.
   * - "unknown": anything else, such as a later cluster. A successor that has recorded no revision is always
   *   that, because it can't go back.
   */
  readonly beganWith: "predecessor-log" | "common-ancestor" | "unknown";
  /**
   * Whether the recovery may have meant another cluster with the same id, because it knew this one only by
   * its id, or from a backup.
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
 * Returns the members whose cluster replaces `own`. The newest cluster comes first, and within it the member
 * that knows the latest recovery intent. Clusters that `own` has outlived come last, or they would hide an
 * intent to which it has yet to react.
 */
export function selectSuccessors(members: readonly ForeignMember[], own: Lineage): Successor[] {
  const successors = members
    .flatMap((member) => {
      const replaced = findReplacement(member.lineage, own);
      return replaced === undefined ? [] : [toSuccessor(member, replaced, own)];
    })
    .sort(
      (a, b) =>
        Number(a.fork === undefined) - Number(b.fork === undefined) ||
        (b.lossConfirmedUntil ?? 0) - (a.lossConfirmedUntil ?? 0) ||
        recoveryConfirmedAt(b.lineage) - recoveryConfirmedAt(a.lineage),
    );
  return sortTopologically(successors, (one, other) => supersedes(one.lineage, other.lineage)).sort(
    (a, b) => Number(hasOutlived(own, a.lineage)) - Number(hasOutlived(own, b.lineage)),
  );
}

/**
 * Whether a cluster must react to this successor. A cluster that was restored on purpose need not, if the
 * recovery may have meant another cluster.
 */
export function mustReactTo(
  { mayTargetOtherCluster }: Successor,
  { etcdRestore }: MemberRecord,
  own: Lineage,
): boolean {
  return !mayTargetOtherCluster || etcdRestore.revivedClusterId !== own.clusterId;
}

/**
 * Describes a member of a successor.
 *
 * @param replaced What the successor's lineage says about `own`.
 */
function toSuccessor(member: ForeignMember, replaced: Ancestor, own: Lineage): Successor {
  const { lineage } = member;
  return {
    ...member,
    recovery: { ...recoveryIdOf(lineage), nextRevision: lineage.ancestors[0]?.nextRevision },
    lossConfirmedUntil: replaced.replacedAt,
    fork: replaced.fork,
    // A later recovery may have restored a copy, and so have begun a new log.
    continuesLog: isSourceOf(lineage, replaced) && continuesLog(replaced),
    isFailover: replaced.isFailover === true,
    beganWith: classifyInitialData(lineage, replaced, own),
    mayTargetOtherCluster: replaced.mark === ANY_MARK || !continuesLog(replaced),
  };
}

function classifyInitialData(successor: Lineage, replaced: Ancestor, own: Lineage): Successor["beganWith"] {
  const [source] = successor.ancestors;
  if (source?.nextRevision === undefined || source.fork === undefined) return "unknown";
  if (isSourceOf(successor, replaced)) return "predecessor-log";
  const [ownSource] = own.ancestors;
  const coversSuccessorSource =
    ownSource?.fork !== undefined &&
    isSameCluster(ownSource, source) &&
    compareLogEnds(ownSource.fork, source.fork) >= 0;
  return coversSuccessorSource ? "common-ancestor" : "unknown";
}
