import type { RememberedBackup, RestoreRequest, S3Files } from "@quorate/backup";
import { RESTORED_REVISION_MAX } from "@quorate/restore";
import { usageError } from "../../terminal/command-error";
import { parsePositiveCount } from "../../terminal/whole-number";
import { parseTimeFlag } from "./time-flag";

export const HISTORY_HELP =
  "history to read, if several clusters had that name; `quorate backup list` shows them";

/** The flags that select a backup store, and the state to restore from that store. */
export interface BackupChoice {
  readonly from: string;
  /** The name of the cluster that was backed up. `undefined`: the only cluster in the store. */
  readonly clusterOf?: string;
  /**
   * The id of the backup history to read, if several clusters have had the same name. Default: the history of
   * the cluster that has replaced all the others.
   */
  readonly history?: string;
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
   * The latest backups that agents and members have recorded for this store. This is not a command-line flag.
   */
  readonly remembered?: readonly RememberedBackup[];
}

/** The flags of `quorate restore`. */
export interface RestoreFlags extends BackupChoice {
  readonly dataDir: string;
  readonly layout: string;
  readonly name?: string;
  readonly memberId?: string;
  readonly cluster?: string;
  readonly clusterId?: string;
  readonly initialCluster?: string;
  /** The new cluster has the members of the old one. */
  readonly sameMembers?: boolean;
  readonly initialClusterToken?: string;
  readonly initialAdvertisePeerUrls?: string;
  readonly members?: string;
  /**
   * Which backup's users, roles and quotas to restore, if they differ between the backups before and after
   * the restore point.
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
 * Returns true if the restored cluster bumps its revision by an amount that is derived from the current time.
 * That is the default.
 */
export function jumpsByClock({ bumpRevision, keepRevisions }: RestoreFlags): boolean {
  return bumpRevision === undefined && keepRevisions !== true;
}
