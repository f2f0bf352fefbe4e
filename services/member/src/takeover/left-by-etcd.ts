import { join } from "node:path";
import { asError } from "@quorate/base";
import { StoredMemberError } from "@quorate/member-directory";
import { StorageLockedError } from "@quorate/storage";
import { lockHolder } from "../data-directory/lock-holder";
import { etcdPaths, EtcdDirectory } from "./etcd-directory";
import { preparedBookmark } from "./prepared-record";
import { isUnusedRestore } from "./restored-directory";
import { stalenessAt } from "./stale-database";

const RESTART_ETCD_ADVICE = "Nothing was changed. Start etcd again";
/**
 * The maximum number of keys of etcd's v2 API that an error message lists one by one. If there are more, it
 * lists their top-level directories instead.
 */
const LISTED_V2_KEYS_MAX = 100;

interface EtcdDirectoryOptions {
  readonly directory: string;
  /** The directory of etcd's log, if it ran with `--wal-dir`. */
  readonly walDir?: string | undefined;
}

/**
 * Reads the data that a stopped etcd has left, and checks that they can be taken over.
 *
 * @throws {StorageLockedError} etcd still runs in the directory. It may be stopping.
 * @throws {StoredMemberError} The data can't be taken over completely. The message says what to do.
 */
export function readEtcdDirectory(options: EtcdDirectoryOptions): EtcdDirectory {
  const etcdData = readStoppedEtcd(options);
  const refusals = takeoverRefusals(etcdData);
  if (refusals.length > 0)
    throw new StoredMemberError(
      `Cannot take over the data of etcd in ${options.directory}: ${refusals.join(" Also, ")}`,
    );
  return etcdData;
}

function readStoppedEtcd({ directory, walDir }: EtcdDirectoryOptions): EtcdDirectory {
  const paths = etcdPaths(directory, walDir);
  const lockHolderPid = lockHolder(join(paths.snapshots, "db"));
  if (lockHolderPid !== undefined)
    throw new StorageLockedError(
      `Cannot take over the data of etcd in ${directory}: etcd runs there (process ${lockHolderPid}). Stop it first.`,
    );
  try {
    return EtcdDirectory.read(paths, preparedBookmark(directory));
  } catch (error) {
    const { code, message } = asError(error) as NodeJS.ErrnoException;
    const remedy =
      code === "EACCES" || code === "EPERM"
        ? "Start this member as the user of etcd"
        : "If the other members have their data, move this directory away, replace the member, and start it with an empty directory";
    throw new StoredMemberError(
      `Cannot take over the data of etcd in ${directory}: ${message}. Nothing was changed. ${remedy}.`,
    );
  }
}

/**
 * Returns all reasons why etcd's data can't be taken over without losing something. Each reason is a text
 * that also says what to do.
 */
export function takeoverRefusals(directory: EtcdDirectory): string[] {
  const refusalReasons: string[] = [];
  const addRefusalReason = (why: string): void => void refusalReasons.push(why);
  const { members, memberId, unappliedEntries } = directory;
  if (members.removed.includes(memberId))
    addRefusalReason(
      "etcd's cluster has removed this member. Add it again, and start it with an empty directory.",
    );
  if (isUnusedRestore(directory) && stalenessAt(directory.databasePath) === "same-keys")
    addRefusalReason(
      "it was restored from the file member/snap/db of a directory that Quorate had taken over, so it lacks every write since that takeover. " +
        "Restore a backup with `quorate restore`, or a file of `etcdctl snapshot save`. If that file is all that is left, restore it with " +
        "Quorate's `etcdutl snapshot restore --skip-hash-check --accept-stale`.",
    );
  const alarms = directory.withStore((store) => store.alarms);
  for (const { index, content } of unappliedEntries) {
    if (content.kind !== "other") continue;
    const { request } = content;
    if (request.kind !== "unknown") continue;
    addRefusalReason(
      `entry ${index} of its log has a request (${request.field}) of a later version of etcd.`,
    );
    break;
  }
  const v2Keys = members.clientKeys(Date.now());
  if (v2Keys.length > 0)
    addRefusalReason(
      `it has keys of the API of etcd 2, which Quorate does not serve: ${listOfV2Keys(v2Keys)}. ` +
        `${RESTART_ETCD_ADVICE} with --enable-v2, and copy or delete them (\`ETCDCTL_API=2 etcdctl rm --recursive\`).`,
    );
  if (alarms.some(({ type }) => type === "corrupt"))
    addRefusalReason(
      "etcd has raised the alarm CORRUPT, so its members hold different data, and it is not known which are right. " +
        `${RESTART_ETCD_ADVICE}, replace the corrupt members, and run \`etcdctl alarm disarm\`.`,
    );
  return refusalReasons;
}

/**
 * Formats the v2 keys for an error message. If there are too many to list, lists their top-level directories.
 * Either way the list is complete, so the operator can delete all keys in one go.
 */
function listOfV2Keys(keys: readonly string[]): string {
  if (keys.length <= LISTED_V2_KEYS_MAX) return keys.join(", ");
  const keysByTopDirectory = Map.groupBy(keys, (key) => /^\/[^/]*\/?/.exec(key)![0]);
  return [...keysByTopDirectory]
    .map(([topDirectory, { length }]) =>
      topDirectory.endsWith("/") ? `${topDirectory} (${length} keys)` : topDirectory,
    )
    .join(", ");
}
