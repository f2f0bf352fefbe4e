import type { LogEnd } from "@quorate/lineage";
import type { Identity } from "../record";

/**
 * What the subdirectory `member` of a data directory holds. The marker that a takeover from etcd leaves
 * there, an empty directory named `taken-over-ID`, doesn't count as contents.
 */
export type MemberDirContents = "nothing" | "etcd" | "quorate" | "other";

type MemberAndClusterIds = Pick<Identity, "memberId" | "clusterId">;

/**
 * What a starting member finds in its data directory. Operators replace or remove the subdirectory `member`,
 * as they do with etcd. After Quorate has taken over etcd's data, `member` still has etcd's files, and
 * Quorate's own subdirectory lies beside it.
 *
 * Some fields are costly to read, or can't be read in every directory, so each field may be read only when it
 * is needed. Times are in milliseconds since 1970. A wrong clock or copying the files falsifies the times, so
 * they are used only for directories without marker files.
 */
export interface DataDirectoryState {
  /** The path of the directory into which a restore did not finish, if there is one. */
  readonly halfRestoredPath: string | undefined;
  readonly contents: MemberDirContents;
  /** Whether `member` contains another directory named `member`. */
  readonly isNested: boolean;
  /** The identity in the file `member.json` beside `member`. */
  readonly storedIdentity: (MemberAndClusterIds & Pick<Identity, "hasRun">) | undefined;
  /**
   * The ids in the anchor file in `member`. That small file lies beside Quorate's Raft log, and records the
   * term, the vote and the end of the log. `undefined` if `member` has no log of Quorate.
   */
  readonly anchorIds: MemberAndClusterIds | undefined;
  /** When `member` was created in, or moved into, the data directory. */
  readonly memberDirAddedAt: number;
  /**
   * When Quorate last ran in `member`. `undefined` if that is unknown, because copying the directory has
   * reset the file times.
   */
  readonly lastRanAt: number | undefined;
  /**
   * Whether every restored etcd database that was here at the last start has the restore marker. (Quorate
   * writes that marker into a restored database when it starts from it.) If true, a restored database without
   * the marker was put here after the last start.
   */
  readonly marksRestores: boolean;
  readonly etcd: EtcdFiles;
  /** Quorate's own subdirectory. `undefined` if no takeover has begun here. */
  readonly takeoverDir: TakeoverDirectory | undefined;
}

/** etcd's files in `member`. */
export interface EtcdFiles {
  /**
   * What the last file of etcd's write-ahead log says: the member id, the last entry, and the positions of
   * snapshots.
   */
  readonly log:
    | {
        readonly memberId: bigint | undefined;
        readonly last: LogEnd | undefined;
        readonly snapshots: readonly LogEnd[];
      }
    | undefined;
  /**
   * The last log entry that etcd's data reflect. If a leader has just sent a snapshot, this entry lies beyond
   * the end of etcd's log. `undefined` if the data can't be read.
   */
  readonly end: LogEnd | undefined;
  /**
   * Whether etcd's database has the restore marker. A Quorate member writes that marker into a restored
   * database when it starts from it, so that a later restore can be recognized.
   */
  readonly hasRestoreMarker: boolean;
  /** When etcd's log was last written. */
  readonly lastRanAt: number;
  /** When etcd's database was last written. */
  readonly writtenAt: number;
  /** When etcd's database was put into the directory. */
  readonly placedAt: number;
}

/** The subdirectory that Quorate creates in a data directory that it takes over from etcd. */
export interface TakeoverDirectory {
  /**
   * Whether etcd's subdirectory `member` contains the marker directory (`taken-over-ID`) that this takeover
   * from etcd creates.
   */
  readonly hasMarker: boolean;
  /**
   * Whether this takeover from etcd has created its marker directory (`taken-over-ID`) in `member` at some
   * time. If so, and the marker is gone, an operator has replaced `member`.
   */
  readonly expectsMarker: boolean;
  /** Whether the takeover from etcd has progressed so far that the member no longer needs etcd's files. */
  readonly hasData: boolean;
  readonly memberId: bigint | undefined;
  /** Where etcd's data ended when the takeover began. */
  readonly logEndAtTakeover: LogEnd | undefined;
  readonly takenOverAt: number;
  /**
   * Whether the member has voted (made a Paxos promise) in the takeover's ballot. In that ballot, the members
   * choose which member's etcd log the new cluster continues.
   */
  readonly hasPromised: boolean;
  /** Whether the takeover's ballot has chosen the member whose etcd log the new cluster continues. */
  readonly isLogChosen: boolean;
  /**
   * The last entry of etcd's log, for each subdirectory that contains this takeover's marker directory
   * (`taken-over-ID`). Such a subdirectory is `member`, or a former `member` that an operator has renamed.
   */
  readonly markedLogEnds: readonly LogEnd[];
  /** When Quorate last ran with the data in this subdirectory. */
  readonly lastRanAt: number;
  /** Whether the file times are the original ones. False for a copy with new times. */
  readonly hasOriginalTimes: boolean;
}
