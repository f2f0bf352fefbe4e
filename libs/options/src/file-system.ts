/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, readdirSync, statfsSync } from "node:fs";
import { dirname } from "node:path";
import type { Advice } from "./cluster-advice";

/** The file system of a directory. */
export interface FileSystem {
  /**
   * The name of the file system type, as `mount` shows it, or its Linux magic number if the type is unknown.
   */
  readonly kind: string;
  /** Free space for processes without privileges. */
  readonly freeBytes: number;
  /** The directory that was examined: the requested directory, or its nearest existing parent. */
  readonly path: string;
}

/**
 * The names of file system types by their magic number. They come from Linux's include/uapi/linux/magic.h,
 * and from its fs/ for types that are not listed there.
 */
const FILE_SYSTEM_TYPES: ReadonlyMap<number, string> = new Map([
  [0xef53, "ext4"],
  [0x58465342, "xfs"],
  [0x9123683e, "btrfs"],
  [0x2fc12fc1, "zfs"],
  [0xf2f52010, "f2fs"],
  [0x01021994, "tmpfs"],
  [0x858458f6, "ramfs"],
  [0x6969, "nfs"],
  [0xff534d42, "cifs"],
  [0xfe534d42, "smb2"],
  [0x65735546, "fuse"],
  [0x01021997, "9p"],
  [0x794c7630, "overlay"],
  [0x00c36400, "ceph"],
]);

const ADVICE_BY_FILE_SYSTEM_TYPE: Readonly<Record<string, Advice>> = {
  ...sameAdviceFor(["tmpfs", "ramfs"], {
    text: "is in memory: what is acknowledged there is lost with the machine, as if it had never been synced",
    remedy: "Use a directory on a disk.",
  }),
  ...sameAdviceFor(["nfs", "cifs", "smb2", "ceph", "9p", "fuse"], {
    text: "is a network or user-space file system: syncs are slow, locks may not hold, and the cluster depends on its server",
    remedy: "Use a local disk; members keep copies of each other's data already.",
  }),
  overlay: {
    text: "is the writable layer of a container: it is gone when the container is replaced",
    remedy: "Mount a volume there.",
  },
};

/**
 * Returns the type and free space of the file system that holds a directory.
 *
 * @param dataDir It may not exist yet.
 */
export function inspectFileSystem(dataDir: string): FileSystem {
  let path = dataDir;
  while (!existsSync(path) && dirname(path) !== path) path = dirname(path);
  const { type, bavail, bsize } = statfsSync(path);
  const magicNumber = type >>> 0;
  return {
    kind: FILE_SYSTEM_TYPES.get(magicNumber) ?? `0x${magicNumber.toString(16)}`,
    freeBytes: bavail * bsize,
    path,
  };
}

/**
 * The temporary files that a crash can leave while a member or a development cluster writes its first file.
 * The next start replaces them.
 */
const UNFINISHED_FIRST_FILES = [
  "lifecycle.json.new",
  "founding.json.new",
  "topology.json.new",
  "topology.json.tmp",
];

/**
 * Lists the entries of a data directory, except `lost+found` and the temporary files that a crash during the
 * first start can leave. So a new volume counts as empty.
 */
export function listDataDirectory(directory: string): string[] {
  return readdirSync(directory, { withFileTypes: true })
    .filter((entry) => !(entry.name === "lost+found" && entry.isDirectory()))
    .map(({ name }) => name)
    .filter((name) => !UNFINISHED_FIRST_FILES.includes(name));
}

/**
 * Returns advice if this type of file system is unsuitable for a data directory. The advice's text has no
 * subject and begins with a verb, such as "is in memory".
 */
export function fileSystemAdvice(fileSystemType: string): Advice | undefined {
  return ADVICE_BY_FILE_SYSTEM_TYPE[fileSystemType];
}

/**
 * Warns if the disk would be full before the quota is reached. A member needs more space than its data: for
 * the log, for tables that RocksDB has not compacted yet, and for a second state while it fetches a snapshot.
 *
 * @param usedBytes Size of the member's present data.
 */
export function freeSpaceAdvice(
  { freeBytes }: Pick<FileSystem, "freeBytes">,
  quotaBytes: number,
  usedBytes: number,
): Advice | undefined {
  const neededBytes = quotaBytes - usedBytes;
  if (freeBytes >= neededBytes) return undefined;
  const quotaText = Number.isFinite(quotaBytes) ? formatMebibytes(quotaBytes) : "not limited";
  return {
    text:
      `the quota is ${quotaText}, and ${formatMebibytes(freeBytes)} are free: the disk may be full before the quota refuses writes, and then ` +
      "the member ends",
    remedy: "Lower --quota-backend-bytes, or make room.",
  };
}

export function formatMebibytes(bytes: number): string {
  return `${Math.floor(bytes / 2 ** 20)} MiB`;
}

function sameAdviceFor(fileSystemTypes: readonly string[], advice: Advice): Record<string, Advice> {
  return Object.fromEntries(fileSystemTypes.map((kind) => [kind, advice]));
}
