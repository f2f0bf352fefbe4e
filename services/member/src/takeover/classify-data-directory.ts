/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, lstatSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { maxOf } from "@quorate/base";
import {
  directoryProblemText,
  detectMemberDirChange,
  type MemberDirContents,
  type EtcdFiles,
  type DirectoryFlags,
  type DirectoryProblem,
  type DirectoryVerdict,
  type MemberRecord,
  type TakeoverDirectory,
} from "@quorate/lifecycle";
import {
  readAnchor,
  hasActiveLog,
  isHalfRestored,
  LOG_DIRECTORY,
  resolveMemberDirectory,
  readMemberIdentity,
  readRecord,
  hasTakenOver,
  TAKEOVER_SUBDIRECTORY,
  isEtcdDirectory,
  TAKEOVER_FILE,
} from "@quorate/member-directory";
import { listDataDirectory } from "@quorate/options";
import { EtcdDirectory, etcdPaths, lastLogFile } from "./etcd-directory";
import { hasRestoreMarker } from "./restore-marker";
import { isTakeoverMarker, expectedTakeoverMarker, listTakeoverMarkers } from "./takeover-marker";
import { readTakeover } from "./takeover-record";

export interface MemberDirectoryOptions extends DirectoryFlags {
  /** The absolute path of `--data-dir`. */
  readonly directory: string;
  /** The directory of etcd's log, if it ran with `--wal-dir`. */
  readonly walDir?: string | undefined;
}

/**
 * The longest time that copying one small file is assumed to take. A file that was modified within this time
 * of its creation looks like a copy: see `hasOriginalTimestamps`.
 */
const FILE_COPY_MS_MAX = 50;

/**
 * Finds out what a data directory contains (Quorate's data, etcd's data or both), and so how the member must
 * start. It reads only the facts that `detectMemberDirChange` asks for, and changes nothing.
 *
 * @throws {StoredMemberError} A file of Quorate is corrupt.
 */
export function classifyDataDirectory(options: MemberDirectoryOptions): DirectoryVerdict {
  const { directory } = options;
  const memberDir = join(directory, "member");
  const directoryState = lazyFields({
    halfRestoredPath: () => [directory, memberDir].find(isHalfRestored),
    contents: () => classifyMemberContents(directory),
    isNested: () => existsSync(join(memberDir, "member")),
    storedIdentity: () => readMemberIdentity(directory),
    anchorIds: () => readAnchor(memberDir),
    // Moving the directory `member` into the data directory changes both timestamps below. But `chown` also
    // changes the ctime of `member`, so the earlier of the two is the better estimate.
    memberDirAddedAt: () => Math.min(statSync(directory).mtimeMs, statSync(memberDir).ctimeMs),
    lastRanAt: () => (hasOriginalTimestamps(directory) ? lastRunTime(directory) : undefined),
    marksRestores: () => readMemberRecordIn(directory).etcdRestore.isMarked === true,
    etcd: () => inspectEtcdFiles(options),
    takeoverDir: () => (hasTakenOver(directory) ? inspectTakeoverDirectory(directory) : undefined),
  });
  return detectMemberDirChange(directoryState, options);
}

export function describeDirectoryProblem(directory: string, problem: DirectoryProblem): string {
  return directoryProblemText(problem, {
    folder: directory,
    member: join(directory, "member"),
    own: join(directory, TAKEOVER_SUBDIRECTORY),
  });
}

export function classifyMemberContents(directory: string): MemberDirContents {
  const memberDir = join(directory, "member");
  if (existsSync(join(memberDir, LOG_DIRECTORY))) return "quorate";
  if (isEtcdDirectory(directory)) return "etcd";
  // A link whose target is missing may lead to a disk that is not mounted yet.
  if (!existsSync(memberDir)) return lstatSync(memberDir, { throwIfNoEntry: false }) ? "other" : "nothing";
  return listDataDirectory(memberDir).every(isTakeoverMarker) ? "nothing" : "other";
}

function readMemberRecordIn(directory: string): MemberRecord {
  return readRecord(join(resolveMemberDirectory(directory), "member"));
}

function inspectEtcdFiles({ directory, walDir }: MemberDirectoryOptions): EtcdFiles {
  const paths = etcdPaths(directory, walDir);
  const databasePath = join(paths.snapshots, "db");
  return lazyFields({
    log: () => (isEtcdDirectory(directory) ? lastLogFile(paths) : undefined),
    end: () => {
      try {
        return new EtcdDirectory(paths).last;
      } catch {
        return undefined;
      }
    },
    hasRestoreMarker: () =>
      hasRestoreMarker(databasePath) ||
      Math.abs(statSync(databasePath).mtimeMs - (readMemberRecordIn(directory).etcdRestore.writtenAt ?? 0)) <
        1,
    lastRanAt: () => lastWriteTime(paths.log),
    writtenAt: () => statSync(databasePath).mtimeMs,
    placedAt: () => statSync(databasePath).ctimeMs,
  });
}

function inspectTakeoverDirectory(directory: string): TakeoverDirectory {
  const dataDir = join(directory, TAKEOVER_SUBDIRECTORY);
  return lazyFields({
    hasMarker: () =>
      listTakeoverMarkers(join(directory, "member")).some(
        (marker) => marker === expectedTakeoverMarker(dataDir),
      ),
    expectsMarker: () => listTakeoverMarkers(dataDir).length > 0,
    hasData: () => readMemberIdentity(dataDir)?.hasRun === true || hasActiveLog(join(dataDir, "member")),
    memberId: () => readMemberIdentity(dataDir)?.memberId,
    logEndAtTakeover: () => readTakeover(dataDir)?.etcd,
    takenOverAt: () => statSync(join(dataDir, TAKEOVER_FILE)).mtimeMs,
    hasPromised: () => readTakeover(dataDir)?.acceptor.promised.round !== 0,
    isLogChosen: () => readTakeover(dataDir)?.acceptor.chosen !== undefined,
    markedLogEnds: () =>
      readdirSync(directory)
        .filter((name) => existsSync(join(directory, name, expectedTakeoverMarker(dataDir)!)))
        .flatMap((name) => lastLogFile({ log: join(directory, name, "wal") })?.last ?? []),
    lastRanAt: () => lastRunTime(dataDir),
    hasOriginalTimes: () => hasOriginalTimestamps(dataDir),
  });
}

/** Returns an object that reads each of its fields when it is asked for. */
function lazyFields<T extends object>(readers: { readonly [Key in keyof T]: () => T[Key] }): T {
  return new Proxy(readers, { get: (_, key) => readers[key as keyof T]() }) as T;
}

/**
 * Whether the files still have their original timestamps, which copying a directory may not preserve. The
 * test uses the anchor file, a small file beside the Raft log. A running member modifies that file long after
 * creating it, while a copy is created and written at the same moment.
 */
function hasOriginalTimestamps(dataDir: string): boolean {
  const anchor = statSync(join(dataDir, "member", "anchor"), { throwIfNoEntry: false });
  if (anchor === undefined || anchor.birthtimeMs === 0) return false;
  return Math.abs(anchor.mtimeMs - anchor.birthtimeMs) > FILE_COPY_MS_MAX;
}

function lastRunTime(dataDir: string): number {
  return lastWriteTime(join(dataDir, "member", LOG_DIRECTORY));
}

/** Returns when the newest file was written, in milliseconds; 0 if there is none. */
function lastWriteTime(directory: string): number {
  if (!existsSync(directory)) return 0;
  return maxOf([0, ...readdirSync(directory).map((name) => statSync(join(directory, name)).mtimeMs)]);
}
