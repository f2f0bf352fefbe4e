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
  readMemberIdentity,
  writeMemberIdentity,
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
 * Prepares a data directory for a start, after an operator may have replaced or removed its subdirectory
 * `member/`, as one does for etcd. Data that no longer belong to `member/` are moved aside, and never
 * deleted. Each step depends only on what is on disk, so the next start resumes after a crash.
 *
 * @throws {StorageLockedError} A running member uses the directory.
 * @throws {StoredMemberError} The operator must decide which data count.
 */
export async function settleDirectory(
  options: MemberDirectoryOptions & { readonly autoHeal?: boolean },
  { logger }: Dependencies,
): Promise<void> {
  const { directory } = options;
  const memberDir = join(directory, "member");
  const takeoverDir = join(directory, TAKEOVER_SUBDIRECTORY);
  for (const candidate of [directory, takeoverDir]) assertNotInUse(candidate);
  if (options.autoHeal === true && !hasTakenOver(directory)) quarantineCorruptIdentity(directory, { logger });
  const directoryVerdict = classifyDataDirectory(options);
  if (directoryVerdict.kind === "refused") {
    // Remove the takeover markers, which tie Quorate's data to etcd's `member/`. The operator can then
    // resolve this error by moving `member/` away, and Quorate's data stay in use.
    if (directoryVerdict.problem.kind === "diverged") removeTakeoverMarkers(takeoverDir);
    throw new StoredMemberError(describeDirectoryProblem(directory, directoryVerdict.problem));
  }
  if (directoryVerdict.kind === "ignored") quarantineIgnoredMemberDirectory(directory, { logger });
  if (directoryVerdict.kind === "outdated")
    await quarantineFormerData(options, DIRECTORY_CHANGE_TEXTS[directoryVerdict.change], { logger });
  const wasRestoredFromQuarantine = !hasTakenOver(directory) && restoreFromQuarantine(directory, { logger });
  // Check the directory again, because etcd may have run on `member/` while Quorate's data were quarantined.
  if (wasRestoredFromQuarantine) return settleDirectory(options, { logger });
  repairOverlaidData(join(resolveMemberDirectory(directory), "member"), logger);
  if (hasTakenOver(directory)) {
    // Writing the markers also recreates `member/` if an operator deleted it to free disk space. The operator
    // can then still remove or replace `member/` to reset the member.
    return tryMarkTakeover(directory, { logger });
  }
  if (classifyMemberContents(directory) === "nothing") removeTakeoverMarkers(memberDir);
  if (classifyMemberContents(directory) === "quorate" && isEtcdDirectory(directory))
    logger.warn(
      "etcd has run in this directory, without the data of Quorate. What clients wrote to it is not in this cluster. To read those writes, move snap " +
        "and wal into the directory member of a new directory, and start etcd there. Otherwise delete snap and wal",
      { snap: join(memberDir, "snap"), wal: options.walDir ?? join(memberDir, "wal") },
    );
  if (hasActiveLog(memberDir) && readMemberIdentity(directory) === undefined)
    await writeMemberIdentity(directory, await readIdentityFromData(memberDir));
}

/**
 * Writes the markers that link etcd's `member/` to Quorate's directory, and only warns if that fails. A
 * member must also start if the disk is full or etcd's files are read-only.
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

async function quarantineFormerData(
  options: MemberDirectoryOptions,
  reason: string,
  { logger }: Dependencies,
): Promise<void> {
  const { directory } = options;
  const memberDir = join(directory, "member");
  const takeoverDir = join(directory, TAKEOVER_SUBDIRECTORY);
  const memberDirContents = classifyMemberContents(directory);
  // Read the new data first: if they are unreadable, the start fails before anything is changed.
  if (memberDirContents === "etcd") readEtcdDirectory(options);
  const newIdentity = memberDirContents === "quorate" ? await readIdentityFromData(memberDir) : undefined;
  const quarantinePath = nextQuarantinePath(directory);
  if (hasTakenOver(directory)) {
    const marker = expectedTakeoverMarker(takeoverDir);
    if (marker !== undefined) removeTakeoverMarkers(memberDir, [marker]);
    renameAndSync(directory, takeoverDir, quarantinePath);
    logger.warn(
      `${reason}, so the former data of this member are quarantined. Delete them when you need them no more`,
      { aside: quarantinePath },
    );
    // Classify the directory again: the `member.json` next to `member/` may belong to the new data, or may be
    // stale.
    if (classifyDataDirectory(options).kind === "outdated")
      await quarantineFormerData(options, reason, { logger });
    return;
  }
  // If the identities match, `member.json` is not outdated. Only the anchor file (term, vote and log end)
  // then belongs to another member, and a later step of the start reports that.
  const storedIdentity = readMemberIdentity(directory)!;
  if (newIdentity?.memberId === storedIdentity.memberId && newIdentity.clusterId === storedIdentity.clusterId)
    return;
  // Quarantine the outdated `member.json`. If `member/` now holds etcd's data, also quarantine the old
  // `broker` directory: the coming takeover keeps the broker's files in Quorate's own subdirectory instead.
  moveInto(quarantinePath, directory, memberDirContents === "etcd" ? ["broker", MEMBER_FILE] : [MEMBER_FILE]);
  logger.warn(`${reason}, and the former data with it. The former identity of this member is quarantined`, {
    aside: quarantinePath,
  });
}

/**
 * Quarantines a corrupt `member.json`. The member's databases also contain its identity, so the file is
 * recreated from them later.
 */
function quarantineCorruptIdentity(directory: string, { logger }: Dependencies): void {
  try {
    readMemberIdentity(directory);
  } catch (error) {
    if (error instanceof StorageFormatError) throw error; // a newer build wrote it
    const quarantinePath = nextQuarantinePath(directory);
    moveInto(quarantinePath, directory, [MEMBER_FILE]);
    logger.warn(`healing: the corrupt ${MEMBER_FILE} is quarantined`, { path: quarantinePath, error });
  }
}

function quarantineIgnoredMemberDirectory(directory: string, { logger }: Dependencies): void {
  const quarantinePath = nextQuarantinePath(directory);
  renameAndSync(directory, join(directory, "member"), quarantinePath);
  logger.warn(
    "member/ was replaced, but this member has gone on with the former data since. These stay in use, and that directory is quarantined. " +
      "To serve it, put it in the place of member/ again",
    { aside: quarantinePath },
  );
}

/**
 * Moves Quorate's quarantined data back into use, if the operator has put back the etcd directory `member/`
 * from which they were converted. An operator who does that expects to get all data back, including the
 * writes since the takeover.
 */
function restoreFromQuarantine(directory: string, { logger }: Dependencies): boolean {
  const markers = listTakeoverMarkers(join(directory, "member"));
  if (markers.length === 0) return false;
  const quarantinePath = namesWithPrefix(directory, FORMER_PREFIX)
    .map((name) => join(directory, name))
    .find((candidate) => markers.some((marker) => marker === expectedTakeoverMarker(candidate)));
  if (quarantinePath === undefined) return false;
  assertNotInUse(quarantinePath);
  const takeoverDir = join(directory, TAKEOVER_SUBDIRECTORY);
  if (existsSync(takeoverDir)) renameAndSync(directory, takeoverDir, nextQuarantinePath(directory));
  renameAndSync(directory, quarantinePath, takeoverDir);
  logger.warn("an earlier member/ is back, so the data that were quarantined with it are in use again", {
    from: quarantinePath,
  });
  return true;
}

/**
 * Reads a member's identity from its databases. This is needed if an operator has copied in only `member/`,
 * because `member.json` is outside that directory.
 */
async function readIdentityFromData(memberDir: string): Promise<Identity> {
  const { identity, members } = await readIdentityFromDatabases(memberDir);
  const { memberName: name, memberId, clusterId, clusterName: cluster } = identity;
  const peers = members.filter(({ id }) => id !== memberId).flatMap(({ peerUrls }) => peerUrls);
  return { name, memberId, clusterId, cluster, origin: "founder", hasRun: true, peers };
}

/**
 * Throws if a member is running in this directory. Without this early check, a second process would overwrite
 * the running member's broker files before it noticed the database lock.
 */
function assertNotInUse(dataDir: string): void {
  const lockHolderPid = lockHolder(join(dataDir, "member", LOG_DIRECTORY, "LOCK"));
  if (lockHolderPid === undefined) return;
  throw new StorageLockedError(
    `A member runs already in ${dataDir} (process ${lockHolderPid}). Stop it first, or give another --data-dir.`,
  );
}

function nextQuarantinePath(directory: string): string {
  return join(directory, nextFormerName(directory));
}

function renameAndSync(directory: string, from: string, to: string): void {
  renameSync(from, to);
  syncDirectory(directory);
}
