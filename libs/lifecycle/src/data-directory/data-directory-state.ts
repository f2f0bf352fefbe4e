import type { LogEnd } from "@quorate/lineage";
import type { Identity } from "../record";

/**
 * What the subdirectory `member` holds. The *marker* of a takeover, an empty directory
 * `logEndAtTakeover-over-ID`, doesn't count as contents.
 */
export type MemberDirContents = "nothing" | "etcd" | "quorate" | "other";

type Ids = Pick<Identity, "memberId" | "clusterId">;

/**
 * What is in a data directory. Operators replace or remove its directory `member` as they do for etcd. After
 * a takeover, `member` has etcd's files, and Quorate's directory lies beside it.
 *
 * Some fields are costly or can't be read in every directory, so each may be read only when it is needed.
 * Times are milliseconds since 1970. A wrong clock or a copy falsifies them, so they decide only in
 * directories without markers.
 */
export interface DataDirectoryState {
  /** The path of the directory into which a restore did not finish, if there is one. */
  readonly halfRestoredPath: string | undefined;
  readonly contents: MemberDirContents;
  /** Whether `member` contains another directory named `member`. */
  readonly isNested: boolean;
  /** The identity in the file `member.json` beside `member`. */
  readonly storedIdentity: (Ids & Pick<Identity, "hasRun">) | undefined;
  /** The ids in the anchor file of the log in `member`, if that is a log of Quorate. */
  readonly anchorIds: Ids | undefined;
  /** When `member` was created in, or moved into, the data directory. */
  readonly memberDirAddedAt: number;
  /** When Quorate last ran in `member`. `undefined`: the directory is a copy with new times. */
  readonly lastRanAt: number | undefined;
  /**
   * Whether the last start put a marker on etcd's restored database, if the directory had one. A database
   * without that marker then arrived later.
   */
  readonly marksRestores: boolean;
  readonly etcd: EtcdFiles;
  /** Quorate's own subdirectory. `undefined` if no takeover has begun here. */
  readonly takeoverDir: TakeoverDirectory | undefined;
}

/** etcd's files in `member`. */
export interface EtcdFiles {
  /** The last file of etcd's log. */
  readonly log:
    | {
        readonly memberId: bigint | undefined;
        readonly last: LogEnd | undefined;
        readonly snapshots: readonly LogEnd[];
      }
    | undefined;
  /**
   * Where etcd's data end. That is past the end of its log if a leader has just sent a snapshot. `undefined`
   * if they can't be read.
   */
  readonly end: LogEnd | undefined;
  /**
   * Whether etcd's database comes from a restore, and has the marker that a member leaves once it has seen
   * it.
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
  /** Whether `member` contains the marker of this takeover. */
  readonly hasMarker: boolean;
  /**
   * Whether this takeover has put its marker into `member`. A `member` without the marker is then a different
   * directory.
   */
  readonly expectsMarker: boolean;
  /** Whether the takeover has come so far that the member no longer needs etcd's files. */
  readonly hasData: boolean;
  readonly memberId: bigint | undefined;
  /** Where etcd's data ended when the takeover began. */
  readonly logEndAtTakeover: LogEnd | undefined;
  readonly takenOverAt: number;
  /** Whether the member has voted in the ballot that chooses whose log the cluster continues. */
  readonly hasPromised: boolean;
  /** Whether that ballot has chosen a log. */
  readonly isLogChosen: boolean;
  /** The ends of etcd's logs in all subdirectories of the data directory that contain the marker. */
  readonly markedLogEnds: readonly LogEnd[];
  readonly lastRanAt: number;
  /** Whether the file times are the original ones. False for a copy with new times. */
  readonly hasOriginalTimes: boolean;
}
