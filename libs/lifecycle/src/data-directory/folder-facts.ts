import type { LogEnd } from "@quorate/lineage";
import type { Identity } from "../record";

/** What the directory `member` holds. The *mark* of a takeover, an empty directory `taken-over-ID`, doesn't count as contents. */
export type Contents = "nothing" | "etcd" | "quorate" | "other";

type Ids = Pick<Identity, "memberId" | "clusterId">;

/**
 * What is in a data directory. Operators replace or remove its directory `member` as they do for etcd. After a takeover, `member` has etcd's
 * files, and Quorate's directory lies beside it.
 *
 * Some facts are costly or can't be read in every directory, so each may be read only when it is needed. Times are milliseconds since 1970.
 * A wrong clock or a copy falsifies them, so they decide only in directories without marks.
 */
export interface FolderFacts {
  /** The directory into which a restore did not finish. */
  readonly halfRestored: string | undefined;
  readonly contents: Contents;
  /** `member` holds another directory of that name. */
  readonly isNested: boolean;
  /** What `member.json` beside `member` says. */
  readonly stored: (Ids & Pick<Identity, "hasRun">) | undefined;
  /** Whose log is in `member`, if it is one of Quorate. */
  readonly anchored: Ids | undefined;
  /** When `member` came into the directory. */
  readonly arrivedAt: number;
  /** When Quorate last ran in `member`. `undefined`: the directory is a copy with new times. */
  readonly ranAt: number | undefined;
  /** The last start has marked etcd's restored database, if the directory had one. So a database without that mark has come since. */
  readonly marksRestores: boolean;
  readonly etcd: EtcdFiles;
  /** `undefined`: no takeover has begun here. */
  readonly own: OwnDirectory | undefined;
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
  /** etcd's data end behind its log if a leader has just sent a snapshot. `undefined`: they can't be read. */
  readonly end: LogEnd | undefined;
  /** Its database comes from a restore, and a member has marked it as seen. */
  readonly isSeen: boolean;
  /** When its log was last written. */
  readonly ranAt: number;
  /** When its database was last written. */
  readonly writtenAt: number;
  /** When its database was put here. */
  readonly placedAt: number;
}

/** Quorate's directory in a directory that it takes over. */
export interface OwnDirectory {
  /** Whether `member` has the mark of this directory. */
  readonly isMarked: boolean;
  /** This directory has given `member` its mark, so a `member` without it is another one. */
  readonly needsMark: boolean;
  /** The takeover has come so far that the member needs etcd's files no more. */
  readonly hasData: boolean;
  readonly memberId: bigint | undefined;
  /** Where etcd's data ended when the takeover began. */
  readonly taken: LogEnd | undefined;
  readonly takenAt: number;
  /** The member has voted on whose log the cluster continues. */
  readonly hasPromised: boolean;
  /** That vote has a result. */
  readonly isChosen: boolean;
  /** The ends of etcd's logs in those directories of the directory that have the mark. */
  readonly markedLogs: readonly LogEnd[];
  readonly ranAt: number;
  /** False for a copy with new times. */
  readonly hasTrueTimes: boolean;
}
