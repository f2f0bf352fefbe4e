import type { LoggedStart, MemberBackupMemory, MemberStart } from "@quorate/backup";
import type { Lineage } from "@quorate/lineage";
import type { MemberId } from "@quorate/raft";
import { BusySourceError, NoSourceError, StateLostError, TwoClustersError } from "@quorate/state-source";
import type { NodeStatus } from "@quorate/wire";

/** The state of a cluster according to its members. */
export interface ClusterView {
  readonly clusterId: bigint;
  readonly lineage: Lineage;
  readonly members: NodeStatus["members"];
  /** The statuses of the members that responded. */
  readonly statuses: readonly NodeStatus[];
  /** The newest revision that a member has applied. */
  readonly revision: number;
  /** The highest log index that any responding member has applied. */
  readonly appliedIndex: number;
  /** The effect hash (a hash over the changes of all applied entries) at `appliedIndex`. */
  readonly effectHash: number;
  /** Whether a member that responded knows a leader. */
  readonly hasLeader: boolean;
  /**
   * An upper bound for the log index of all acknowledged writes (see `AcknowledgedIndex`). `undefined` if the
   * responding members may be partitioned from other members that accept writes.
   */
  readonly acknowledgedIndex: number | undefined;
  /**
   * True if `appliedIndex` provably includes every write that was acknowledged before the members were
   * queried.
   */
  readonly isCurrent: boolean;
  /**
   * Identifies the latest process start of each responding voter. A backup records these starts, so that a
   * later rollback can be detected.
   */
  readonly starts: readonly MemberStart[];
  /** Each member's list of its process starts, by hexadecimal member id. */
  readonly startLists: ReadonlyMap<string, readonly LoggedStart[]>;
  /** The backup targets that each member remembers, for the members that report them. */
  readonly knownTargets: ReadonlyMap<MemberId, MemberBackupMemory["targets"]>;
}

/** The position at which the previous backup ends, and from which an incremental backup continues. */
export interface PreviousBackupEnd {
  readonly revision: number;
  /**
   * A hash of the events of the backup's last revision (see `BackupLineage`). Without this hash, the member's
   * events are not compared with the backup.
   */
  readonly endDigest?: string | undefined;
}

/** The log position and the total size of a member's state, known once the state has been read completely. */
export interface StateTotal {
  readonly revision: number;
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  readonly rows: number;
  readonly rowBytes: number;
  /**
   * The number of keys at this revision. For an incremental backup, this is the difference from the previous
   * backup.
   */
  readonly keys: number;
  readonly endDigest: string;
}

export interface MemberHash {
  readonly hash: number;
  readonly revision: number;
  readonly compactRevision: number;
}

/**
 * The cluster's state can't be read for a backup. `kind` says why:
 *
 * - "none": no member can be read from.
 * - "busy": the up-to-date members are serving other backups.
 * - "lost": the member stopped sending.
 */
export class SourceError extends Error {
  override readonly name: string = "SourceError";
  readonly code = "backup-source";

  constructor(
    readonly kind: "none" | "busy" | "lost",
    message: string,
    cause?: unknown,
  ) {
    super(message, { cause });
  }
}

/**
 * An incremental backup can't continue the previous backup, because the member has different events at that
 * backup's last revision.
 */
export class DivergedError extends SourceError {
  override readonly name = "DivergedError";

  constructor(revision: number) {
    super("lost", `The cluster's revision ${revision} differs from that of the last backup`);
  }
}

/** Turns the errors of reading a member's state into a {@link SourceError}. */
export async function withSourceErrors<T>(work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (error instanceof StateLostError) throw new SourceError("lost", error.message, error);
    if (error instanceof BusySourceError) throw new SourceError("busy", error.message, error);
    if (error instanceof NoSourceError || error instanceof TwoClustersError)
      throw new SourceError("none", error.message, error);
    throw error;
  }
}
