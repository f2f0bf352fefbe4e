import type { RememberedBackup, RestoreRequest, S3Files } from "@quorate/backup";
import { RESTORED_REVISION_MAX } from "@quorate/restore";
import { usageError } from "../../terminal/command-error";
import { countOf } from "../../terminal/whole-number";
import { parseTimeFlag } from "./time-flag";

export const HISTORY_HELP =
  "history to read, if several clusters had that name; `quorate backup list` shows them";

/** The flags that choose a state in a store of backups. */
export interface BackupChoice {
  readonly from: string;
  /** The name of the cluster that was backed up. `undefined`: the only cluster in the store. */
  readonly clusterOf?: string;
  /**
   * The id of the backup history to read. `undefined`: the history that has replaced all others of that name.
   */
  readonly history?: string;
  readonly backup?: string;
  readonly toRevision?: string;
  readonly toTime?: string;
  readonly encryptionKeyFile?: string;
  /** Not a flag: a service's credential files, with which the S3 bucket is opened. */
  readonly s3Files?: S3Files | undefined;
  /** Set if `--as-of` has chosen the point, so that advice names this flag. */
  readonly asOf?: string;
  /** Not a flag: the revision that the running cluster knows for `toTime`. */
  readonly revisionAtTime?: number | undefined;
  /** Not a flag: the last backups that agents and members have recorded for this store. */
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
   * Whose users, roles and quotas to take, if they have changed between the backups around the restore point.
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
  if (toRevision !== undefined) return { revision: countOf("--to-revision", toRevision) };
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
  return bumpRevision === undefined ? 0 : countOf("--bump-revision", bumpRevision, RESTORED_REVISION_MAX);
}

/**
 * Returns true if the restored cluster's revision jumps ahead by an amount that is derived from the clock.
 * That is the default.
 */
export function jumpsByClock({ bumpRevision, keepRevisions }: RestoreFlags): boolean {
  return bumpRevision === undefined && keepRevisions !== true;
}
