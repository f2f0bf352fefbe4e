import type { MemberId } from "@quorate/raft";
import type { NodeStatus } from "@quorate/wire";

/** The state of a cluster according to its members. */
export interface ClusterView {
  readonly clusterId: bigint;
  readonly members: NodeStatus["members"];
  /** The newest revision that a member has applied. */
  readonly revision: number;
  /** The last log entry that a member has applied. */
  readonly appliedIndex: number;
}

/** A member's state while it is read. Must be disposed of. */
export interface StateReading extends Disposable {
  readonly member: MemberId;
  readonly revision: number;
  readonly compactRevision: number;
  /** Returns the encoded rows as the member sent them. @throws {SourceError} The member stopped sending. */
  chunks(): AsyncIterable<Uint8Array>;
  /** Available after the last chunk. */
  readonly total: StateTotal;
  /** Reads all rows in place of `chunks`, and returns their `stateDigest`. */
  digest(): Promise<string>;
}

export interface StateTotal {
  readonly revision: number;
  readonly appliedIndex: number;
  readonly appliedTerm: number;
  readonly rows: number;
  readonly rowBytes: number;
  /** Number of keys that exist at the revision. */
  readonly keys: number;
}

export interface MemberHash {
  readonly hash: number;
  readonly revision: number;
  readonly compactRevision: number;
}

/** Reads the state of a cluster for backups. It never writes to the cluster, and needs no quorum. */
export interface BackupSource {
  /** Asks the members for their status. @throws {SourceError} No member answered. */
  survey(): Promise<ClusterView>;
  /**
   * Starts to read a member's state, if possible a follower's.
   *
   * @param since Reads only changes after this revision; 0: everything.
   * @param appliedIndex A member that has applied this entry is preferred.
   * @throws {SourceError} No member can be read from.
   */
  open(since: number, appliedIndex: number): Promise<StateReading>;
  /** Returns a hash of the member's key-values at `revision`, or `undefined` if the member sends none. */
  hashKv(member: MemberId, revision: number): Promise<MemberHash | undefined>;
}

/**
 * The state can't be read. "none": no member can be read from. "lost": the member stopped sending. "whole-only": the member runs an older
 * version, which has no incremental backups.
 */
export class SourceError extends Error {
  override readonly name = "SourceError";
  readonly code = "backup-source";

  constructor(
    readonly kind: "none" | "lost" | "whole-only",
    message: string,
    cause?: unknown,
  ) {
    super(message, { cause });
  }
}
