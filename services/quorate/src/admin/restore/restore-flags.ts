import type { RememberedBackup, RestoreRequest, S3Files } from "@quorate/backup";
import { RESTORED_REVISION_MAX } from "@quorate/restore";
import { usageError } from "../../terminal/command-error";
import { parsePositiveCount } from "../../terminal/whole-number";
import { parseTimeFlag } from "./time-flag";

export const HISTORY_HELP =
  "history to read, if several clusters had that name; `quorate backup list` shows them";

/** The flags that select a backup store, and the state to restore from that store. */
export interface BackupChoice {
  /** The backup store: a directory, or an `s3://` URL. */
  readonly from: string;
  /** The name of the cluster that was backed up. `undefined`: the only cluster in the store. */
  readonly clusterOf?: string;
  /**
   * The id of the backup history to read, if several clusters have had the same name. Default: the history of
   * the cluster that has replaced all the others.
   */
  readonly history?: string;
  /** The id of the backup to restore. */
  readonly backup?: string;
  readonly toRevision?: string;
  readonly toTime?: string;
  readonly encryptionKeyFile?: string;
  /**
   * The S3 credential files of an installed service, for opening the bucket. This is not a command-line flag.
   */
  readonly s3Files?: S3Files | undefined;
  /** Set if the user chose the restore point with `--as-of`. Suggested commands then use that flag too. */
  readonly asOf?: string;
  /**
   * The revision that was current at `toTime`, according to the running cluster. This is not a command-line
   * flag.
   */
  readonly revisionAtTime?: number | undefined;
  /**
   * The latest backups that this store should contain, according to the records of backup agents and members.
   * This is not a command-line flag.
   */
  readonly remembered?: readonly RememberedBackup[];
}

/** The flags of `quorate restore`. */
export interface RestoreFlags extends BackupChoice {
  readonly dataDir: string;
  /** The program that will use the data directory: `member`, `raft-node` or `dev`. */
  readonly layout: string;
  /** The name of the restored member. */
  readonly name?: string;
  readonly memberId?: string;
  /** The name of the new cluster. */
  readonly cluster?: string;
  readonly clusterId?: string;
  readonly initialCluster?: string;
  /** True if the new cluster gets the same member names and peer URLs as the cluster that was backed up. */
  readonly sameMembers?: boolean;
  readonly initialClusterToken?: string;
  readonly initialAdvertisePeerUrls?: string;
  /** The number of members of a development cluster. */
  readonly members?: string;
  /**
   * A restore point may lie between two backups whose users, roles or quotas differ. This flag says whether
   * they are taken from the earlier or from the later backup.
   */
  readonly usersFrom?: "earlier" | "later";
  readonly bumpRevision?: string;
  readonly markCompacted?: boolean;
  readonly keepRevisions?: boolean;
}

/**
 * Returns the restore point that the flags request: a backup, a revision, a time, or the newest state.
 *
 * @throws {CommandError} A flag is invalid, or two flags contradict each other.
 */
export function parseRestoreTarget({
  backup,
  toRevision,
  toTime,
}: Omit<BackupChoice, "from">): RestoreRequest["target"] {
  if ([backup, toRevision, toTime].filter((flag) => flag !== undefined).length > 1)
    throw usageError("--backup, --to-revision and --to-time exclude each other");
  if (backup !== undefined) return { backup };
  if (toRevision !== undefined) return { revision: parsePositiveCount("--to-revision", toRevision) };
  return toTime === undefined ? "newest" : { time: parseTimeFlag("--to-time", toTime).time };
}

/**
 * Returns the value of --bump-revision, or 0.
 *
 * @throws {CommandError} --bump-revision or --mark-compacted is missing or invalid.
 */
export function parseBumpRevision({ bumpRevision, markCompacted, keepRevisions }: RestoreFlags): number {
  if (keepRevisions === true && bumpRevision !== undefined)
    throw usageError("--keep-revisions and --bump-revision exclude each other");
  if ((bumpRevision === undefined) !== (markCompacted !== true))
    throw usageError(
      "--bump-revision and --mark-compacted belong together. Otherwise watchers and caches could mistake new revisions for those that they saw " +
        "before the restore",
    );
  return bumpRevision === undefined
    ? 0
    : parsePositiveCount("--bump-revision", bumpRevision, RESTORED_REVISION_MAX);
}

/**
 * Returns true if the restored cluster raises its revision at the first start, by an amount that is derived
 * from the current time. This is the default, which `--bump-revision` and `--keep-revisions` turn off.
 */
export function jumpsByClock({ bumpRevision, keepRevisions }: RestoreFlags): boolean {
  return bumpRevision === undefined && keepRevisions !== true;
}
