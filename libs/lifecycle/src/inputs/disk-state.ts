import type { Identity, MemberRecord } from "../record";

/**
 * Work that a starting member must finish before it may read its data.
 * - "settling": check whether an operator has replaced or removed `member/`, and adapt the directory.
 * - "quarantine": finish moving old data to another directory, which a crash has interrupted.
 * - "initial-backup": restore `--initial-backup`, now that the initial members have agreed on a new cluster.
 * - "recovery-in-place": give the data the id of the cluster that a recovery has created.
 * - "recovery-by-restore": swap in the data that `quorate recover` has restored beside the current data.
 */
export type UnfinishedWork =
  "settling" | "quarantine" | "initial-backup" | "recovery-in-place" | "recovery-by-restore";

/** What a starting member finds on its disk. */
export interface DiskState {
  /** The raft-node's directory, for messages. */
  readonly path: string;
  readonly unfinished?: UnfinishedWork | undefined;
  /**
   * What the directory holds.
   * - "member": a Raft log. The member may have voted with it.
   * - "unused-log": a log from a first start that ended before the member could vote.
   */
  readonly contents:
    "empty" | "unused-log" | "member" | "log-lost" | "other-files" | "half-restored" | "half-taken-over";
  /** What the member has stored about itself, such as its identity and its addresses. */
  readonly record: MemberRecord;
  /**
   * The member id and cluster id in the anchor file, a small file beside the Raft log. Only set for a
   * raft-node that runs as a separate service.
   */
  readonly anchor?: Pick<Identity, "memberId" | "clusterId"> | undefined;
  /**
   * Whether earlier data in this directory were quarantined (moved aside as unusable). Such a directory must
   * never bootstrap a cluster.
   */
  readonly hasQuarantined?: boolean | undefined;
  readonly corruption?: Corruption | undefined;
  /**
   * The identity of the etcd member whose data are in this directory. Only set until Quorate has taken these
   * data over.
   */
  readonly etcd?: Pick<Identity, "memberId" | "clusterId" | "cluster" | "peers"> | undefined;
}

/**
 * What a member recorded when it found its data corrupt. The member neither votes nor serves until the
 * corrupt part has been moved aside (quarantined).
 */
export interface Corruption {
  /** Which part of the data is corrupt: the applied state or the Raft log. */
  readonly part: "state" | "log";
  readonly why: string;
  readonly isOnlyCopy: boolean;
  readonly memberId: bigint | undefined;
  /** A text that says what happened, and what an operator can do. */
  readonly explanation: string;
}
