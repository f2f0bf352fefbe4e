import type { Identity, MemberRecord } from "../record";

/**
 * Work that a start must finish before it may read the data.
 * - "settling": an operator may have replaced `member/`.
 * - "quarantine": a kill has interrupted the move of old data.
 * - "initial-backup": the initial members have agreed on a new cluster, and this one has not restored its
 *   first data yet.
 * - "recovery-in-place": the data go on under the id of a recovered cluster.
 * - "recovery-by-restore": `quorate recover` has restored a copy beside the data, which it replaces.
 */
export type UnfinishedWork =
  "settling" | "quarantine" | "initial-backup" | "recovery-in-place" | "recovery-by-restore";

/** What a starting member finds on its disk. */
export interface DiskState {
  /** The raft-node's directory, for messages. */
  readonly path: string;
  readonly unfinished?: UnfinishedWork | undefined;
  /**
   * What the directory holds. "member" is a log with which the member may have voted. "unused-log" is left by
   * a first start that ended before the member could vote.
   */
  readonly contents:
    "empty" | "unused-log" | "member" | "log-lost" | "other-files" | "half-restored" | "half-taken-over";
  readonly record: MemberRecord;
  /** The ids in the anchor file of a separate raft-node. */
  readonly anchor?: Pick<Identity, "memberId" | "clusterId"> | undefined;
  /** Whether data were quarantined here. Such a directory must never bootstrap a cluster. */
  readonly hasQuarantined?: boolean | undefined;
  readonly corruption?: Corruption | undefined;
  /** The member whose data etcd has left here, until Quorate has data of its own. */
  readonly etcd?: Pick<Identity, "memberId" | "clusterId" | "cluster" | "peers"> | undefined;
}

/**
 * What a member recorded when it found its data corrupt. It is fenced until the corrupt part is quarantined.
 */
export interface Corruption {
  readonly part: "state" | "log";
  readonly why: string;
  readonly isOnlyCopy: boolean;
  readonly memberId: bigint | undefined;
  /** A text that says what happened, and what an operator can do. */
  readonly explanation: string;
}
