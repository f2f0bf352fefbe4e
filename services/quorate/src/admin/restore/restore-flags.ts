import type { RestoreWish, S3Files } from "@quorate/backup";
import { RESTORED_REVISION_MAX } from "@quorate/restore";
import { usageError } from "../../terminal/command-error";

export const HISTORY_HELP =
  "history to read, if several clusters had that name; `quorate backup list` shows them (the newest)";

/** The flags that choose a state in a store of backups. */
export interface BackupChoice {
  readonly from: string;
  /** `undefined`: the only cluster in the store. */
  readonly clusterOf?: string;
  /** `undefined`: the newest history of that name. */
  readonly history?: string;
  readonly backup?: string;
  readonly toRevision?: string;
  readonly toTime?: string;
  readonly encryptionKeyFile?: string;
  /** Not a flag: the files of a service that open the bucket. */
  readonly s3Files?: S3Files | undefined;
  /** Set if `--as-of` has chosen the point, so that advice names this flag. */
  readonly asOf?: string;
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
  readonly bumpRevision?: string;
  readonly markCompacted?: boolean;
}

/** @throws {CommandError} A flag is invalid, or two flags contradict each other. */
export function selectionOf({ backup, toRevision, toTime }: BackupChoice): RestoreWish["target"] {
  if ([backup, toRevision, toTime].filter((given) => given !== undefined).length > 1)
    throw usageError("--backup, --to-revision and --to-time exclude each other");
  if (backup !== undefined) return { backup };
  if (toRevision !== undefined) return { revision: countOf("--to-revision", toRevision) };
  return toTime === undefined ? "newest" : { time: timeOf("--to-time", toTime) };
}

/** Returns milliseconds since 1970. @param orElse What else the flag takes, for the message. @throws {CommandError} */
export function timeOf(flag: string, text: string, orElse = ""): number {
  const time = Date.parse(text);
  if (
    Number.isNaN(time) ||
    !/^\d{4}-\d\d-\d\dT.*(?:Z|[+-]\d\d:\d\d)$/.test(text) ||
    !isDay(text.slice(0, 10))
  )
    throw usageError(
      `${flag} needs ${orElse}a time with its zone, such as 2026-01-31T12:00:00Z, not "${text}"`,
    );
  return time;
}

/** Returns whether the day exists. `Date` would read the 31st of February as the 3rd of March. */
function isDay(day: string): boolean {
  const date = new Date(`${day}T00:00:00Z`);
  return !Number.isNaN(date.getTime()) && date.toISOString().startsWith(day);
}

/** Returns the value of --bump-revision, or 0. @throws {CommandError} --bump-revision or --mark-compacted is missing or invalid. */
export function bumpOf({ bumpRevision, markCompacted }: RestoreFlags): number {
  if ((bumpRevision === undefined) !== (markCompacted !== true))
    throw usageError(
      "--bump-revision and --mark-compacted belong together. Otherwise watchers and caches could mistake new revisions for those that they saw " +
        "before the restore",
    );
  return bumpRevision === undefined ? 0 : countOf("--bump-revision", bumpRevision, RESTORED_REVISION_MAX);
}

export function countOf(flag: string, text: string, max?: number): number {
  const count = Number(text);
  if (!/^\d+$/.test(text) || !Number.isSafeInteger(count) || count < 1 || count > (max ?? Infinity))
    throw usageError(
      `${flag} needs a whole number ${max === undefined ? "of at least 1" : `from 1 to ${max}`}, not "${text}"`,
    );
  return count;
}
