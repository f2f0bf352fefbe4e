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
  /** The last log entry that a member has applied. */
  readonly appliedIndex: number;
  /** The effect hash of the entries up to `appliedIndex`. */
  readonly effectHash: number;
  /** Whether a member that responded knows a leader. */
  readonly hasLeader: boolean;
  /**
   * See `AcknowledgedIndex`. `undefined`: the members that answer may be cut off from others that take
   * writes.
   */
  readonly acknowledgedIndex: number | undefined;
  /** `appliedIndex` is proven to hold every write that was acknowledged before the survey. */
  readonly isCurrent: boolean;
  /** The current start of each voter that responded, as a backup records it. */
  readonly starts: readonly MemberStart[];
  /** The lists of starts, by the members' ids in hexadecimal. */
  readonly startLists: ReadonlyMap<string, readonly LoggedStart[]>;
  /** The backup targets that each member remembers, for the members that report them. */
  readonly knownTargets: ReadonlyMap<MemberId, MemberBackupMemory["targets"]>;
}

/** The end of the backup that an incremental read continues. */
export interface PreviousBackupEnd {
  readonly revision: number;
  /** See `BackupLineage`. Without it, the member's events are not compared. */
  readonly endDigest?: string | undefined;
}

/** The position and the totals of a state that was read to its end. */
export interface StateTotal {
  readonly revision: number;
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  readonly rows: number;
  readonly rowBytes: number;
  /** Number of keys that exist at the revision, less those of the continued backup. */
  readonly keys: number;
  readonly endDigest: string;
}

export interface MemberHash {
  readonly hash: number;
  readonly revision: number;
  readonly compactRevision: number;
}

/**
 * The state can't be read. "none": no member can be read from. "busy": those that are up to date serve other
 * backups. "lost": the member stopped sending.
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

/** The member has other events than the backup that it was to continue. */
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
