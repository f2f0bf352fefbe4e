/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, renameSync } from "node:fs";
import { join } from "node:path";
import { syncDirectory } from "@quorate/files";
import { DIRECTORY_CHANGE_TEXTS, type Identity } from "@quorate/lifecycle";
import {
  hasActiveLog,
  LOG_DIRECTORY,
  namesWithPrefix,
  FORMER_PREFIX,
  nextFormerName,
  moveInto,
  StoredMemberError,
  MEMBER_FILE,
  readMember,
  writeMember,
  hasTakenOver,
  TAKEOVER_SUBDIRECTORY,
  isEtcdDirectory,
  resolveMemberDirectory,
} from "@quorate/member-directory";
import { repairOverlaidData, readIdentityFromDatabases } from "@quorate/raft-node";
import { StorageLockedError, StorageFormatError } from "@quorate/storage";
import type { Logger } from "@quorate/telemetry";
import { lockHolder } from "../data-directory/lock-holder";
import {
  classifyMemberContents,
  describeDirectoryProblem,
  classifyDataDirectory,
  type MemberDirectoryOptions,
} from "./classify-data-directory";
import { readEtcdDirectory } from "./left-by-etcd";
import {
  expectedTakeoverMarker,
  listTakeoverMarkers,
  markTakeover,
  removeTakeoverMarkers,
} from "./takeover-marker";

interface Dependencies {
  readonly logger: Pick<Logger, "warn">;
}

/**
 * Makes the rest of a data directory fit its directory `member`, which operators replace or remove as they do
 * for etcd. No data are deleted. Each step follows from what is on disk, so the next start goes on where a
 * killed one has ended.
 *
 * @throws {StorageLockedError} A running member uses the directory.
 * @throws {StoredMemberError} The operator must decide which data count.
 */
export async function settleDirectory(
  options: MemberDirectoryOptions & { readonly autoHeal?: boolean },
  { logger }: Dependencies,
): Promise<void> {
  const { directory } = options;
  const member = join(directory, "member");
  const dataDir = join(directory, TAKEOVER_SUBDIRECTORY);
  for (const candidate of [directory, dataDir]) assertNotInUse(candidate);
  if (options.autoHeal === true && !hasTakenOver(directory)) quarantineCorruptIdentity(directory, { logger });
  const verdict = classifyDataDirectory(options);
  if (verdict.kind === "refused") {
    // Whoever moves `member` away after this refusal has chosen the data of Quorate.
    if (verdict.problem.kind === "diverged") removeTakeoverMarkers(dataDir);
    throw new StoredMemberError(describeDirectoryProblem(directory, verdict.problem));
  }
  if (verdict.kind === "ignored") quarantineIgnored(directory, { logger });
  if (verdict.kind === "outdated")
    await quarantineFormer(options, DIRECTORY_CHANGE_TEXTS[verdict.change], { logger });
  const wasRestoredFromQuarantine = !hasTakenOver(directory) && restoreFromQuarantine(directory, { logger });
  // etcd may have run on that `member` meanwhile.
  if (wasRestoredFromQuarantine) return settleDirectory(options, { logger });
  repairOverlaidData(join(resolveMemberDirectory(directory), "member"), logger);
  if (hasTakenOver(directory)) {
    // This also gives `member` back to a directory in which it was deleted to free the disk, so that it can
    // be removed or replaced.
    return tryMarkTakeover(directory, { logger });
  }
  if (classifyMemberContents(directory) === "nothing") removeTakeoverMarkers(member);
  if (classifyMemberContents(directory) === "quorate" && isEtcdDirectory(directory))
    logger.warn(
      "etcd has run in this directory, without the data of Quorate. What clients wrote to it is not in this cluster. To read those writes, move snap " +
        "and wal into the directory member of a new directory, and start etcd there. Otherwise delete snap and wal",
      { snap: join(member, "snap"), wal: options.walDir ?? join(member, "wal") },
    );
  if (hasActiveLog(member) && readMember(directory) === undefined)
    await writeMember(directory, await readIdentityFromData(member));
}

/**
 * Writes the takeover markers, and only warns if that fails. A member must also start on a full disk, or if
 * it may only read etcd's files.
 */
export function tryMarkTakeover(directory: string, { logger }: Dependencies): void {
  try {
    markTakeover(directory, join(directory, TAKEOVER_SUBDIRECTORY));
  } catch (error) {
    const { syscall, message } = error as NodeJS.ErrnoException;
    if (syscall === undefined) throw error;
    logger.warn(
      "cannot mark etcd's directory as taken over. Before a restore, empty the whole data directory",
      {
        error: message,
      },
    );
  }
}

async function quarantineFormer(
  options: MemberDirectoryOptions,
  why: string,
  { logger }: Dependencies,
): Promise<void> {
  const { directory } = options;
  const member = join(directory, "member");
  const dataDir = join(directory, TAKEOVER_SUBDIRECTORY);
  const contents = classifyMemberContents(directory);
  // New data that can't be read are refused before anything is changed.
  if (contents === "etcd") readEtcdDirectory(options);
  const newIdentity = contents === "quorate" ? await readIdentityFromData(member) : undefined;
  const quarantinePath = nextFormerPath(directory);
  if (hasTakenOver(directory)) {
    const marker = expectedTakeoverMarker(dataDir);
    if (marker !== undefined) removeTakeoverMarkers(member, [marker]);
    move(directory, dataDir, quarantinePath);
    logger.warn(
      `${why}, so the former data of this member are quarantined. Delete them when you need them no more`,
      { aside: quarantinePath },
    );
    // A `member.json` beside `member` may be that of the new data, or a stale one.
    if (classifyDataDirectory(options).kind === "outdated") await quarantineFormer(options, why, { logger });
    return;
  }
  // Only the anchor is that of another member, which the start will report.
  const stored = readMember(directory)!;
  if (newIdentity?.memberId === stored.memberId && newIdentity.clusterId === stored.clusterId) return;
  // After a takeover the broker's files are in Quorate's directory.
  moveInto(quarantinePath, directory, contents === "etcd" ? ["broker", MEMBER_FILE] : [MEMBER_FILE]);
  logger.warn(`${why}, and the former data with it. The former identity of this member is quarantined`, {
    aside: quarantinePath,
  });
}

/**
 * Quarantines a corrupt `member.json`. The data say who the member is, so the file is then recreated from
 * them.
 */
function quarantineCorruptIdentity(directory: string, { logger }: Dependencies): void {
  try {
    readMember(directory);
  } catch (error) {
    if (error instanceof StorageFormatError) throw error; // a newer build wrote it
    const quarantinePath = nextFormerPath(directory);
    moveInto(quarantinePath, directory, [MEMBER_FILE]);
    logger.warn(`healing: the corrupt ${MEMBER_FILE} is quarantined`, { path: quarantinePath, error });
  }
}

function quarantineIgnored(directory: string, { logger }: Dependencies): void {
  const quarantinePath = nextFormerPath(directory);
  move(directory, join(directory, "member"), quarantinePath);
  logger.warn(
    "member/ was replaced, but this member has gone on with the former data since. These stay in use, and that directory is quarantined. " +
      "To serve it, put it in the place of member/ again",
    { aside: quarantinePath },
  );
}

/**
 * Brings quarantined data back into use if the `member` that they were taken over from is put back. That
 * directory stands for all writes since the takeover too.
 */
function restoreFromQuarantine(directory: string, { logger }: Dependencies): boolean {
  const markers = listTakeoverMarkers(join(directory, "member"));
  if (markers.length === 0) return false;
  const from = namesWithPrefix(directory, FORMER_PREFIX)
    .map((name) => join(directory, name))
    .find((candidate) => markers.some((marker) => marker === expectedTakeoverMarker(candidate)));
  if (from === undefined) return false;
  assertNotInUse(from);
  const dataDir = join(directory, TAKEOVER_SUBDIRECTORY);
  if (existsSync(dataDir)) move(directory, dataDir, nextFormerPath(directory));
  move(directory, from, dataDir);
  logger.warn("an earlier member/ is back, so the data that were quarantined with it are in use again", {
    from,
  });
  return true;
}

/**
 * Reads a member's identity from its data. `member.json` is beside `member`, so it is missing if only that
 * directory was copied in.
 */
async function readIdentityFromData(member: string): Promise<Identity> {
  const { identity, members } = await readIdentityFromDatabases(member);
  const { memberName: name, memberId, clusterId, clusterName: cluster } = identity;
  const peers = members.filter(({ id }) => id !== memberId).flatMap(({ peerUrls }) => peerUrls);
  return { name, memberId, clusterId, cluster, origin: "founder", hasRun: true, peers };
}

/**
 * Throws if a member is running in this directory. Otherwise a second process would replace the files of that
 * member's broker before it finds the data locked.
 */
function assertNotInUse(dataDir: string): void {
  const holder = lockHolder(join(dataDir, "member", LOG_DIRECTORY, "LOCK"));
  if (holder === undefined) return;
  throw new StorageLockedError(
    `A member runs already in ${dataDir} (process ${holder}). Stop it first, or give another --data-dir.`,
  );
}

function nextFormerPath(directory: string): string {
  return join(directory, nextFormerName(directory));
}

function move(directory: string, from: string, to: string): void {
  renameSync(from, to);
  syncDirectory(directory);
}
