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
  readMember,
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

/** The longest time that copying one file takes: see `hasOriginalTimestamps`. */
const COPY_OF_ONE_FILE_MS = 50;

/**
 * Classifies a data directory. It reads only what `detectMemberDirChange` asks for, and changes nothing.
 *
 * @throws {StoredMemberError} A file of Quorate is corrupt.
 */
export function classifyDataDirectory(options: MemberDirectoryOptions): DirectoryVerdict {
  const { directory } = options;
  const member = join(directory, "member");
  const inputs = lazyFields({
    halfRestoredPath: () => [directory, member].find(isHalfRestored),
    contents: () => classifyMemberContents(directory),
    isNested: () => existsSync(join(member, "member")),
    storedIdentity: () => readMember(directory),
    anchorIds: () => readAnchor(member),
    // A rename changes both times. `chown` changes only the second.
    memberDirAddedAt: () => Math.min(statSync(directory).mtimeMs, statSync(member).ctimeMs),
    lastRanAt: () => (hasOriginalTimestamps(directory) ? lastRun(directory) : undefined),
    marksRestores: () => recordIn(directory).etcdRestore.isMarked === true,
    etcd: () => inspectEtcdFiles(options),
    takeoverDir: () => (hasTakenOver(directory) ? inspectOwnDirectory(directory) : undefined),
  });
  return detectMemberDirChange(inputs, options);
}

export function describeDirectoryProblem(directory: string, problem: DirectoryProblem): string {
  return directoryProblemText(problem, {
    folder: directory,
    member: join(directory, "member"),
    own: join(directory, TAKEOVER_SUBDIRECTORY),
  });
}

export function classifyMemberContents(directory: string): MemberDirContents {
  const member = join(directory, "member");
  if (existsSync(join(member, LOG_DIRECTORY))) return "quorate";
  if (isEtcdDirectory(directory)) return "etcd";
  // A link whose target is missing may lead to a disk that is not mounted yet.
  if (!existsSync(member)) return lstatSync(member, { throwIfNoEntry: false }) ? "other" : "nothing";
  return listDataDirectory(member).every(isTakeoverMarker) ? "nothing" : "other";
}

function recordIn(directory: string): MemberRecord {
  return readRecord(join(resolveMemberDirectory(directory), "member"));
}

function inspectEtcdFiles({ directory, walDir }: MemberDirectoryOptions): EtcdFiles {
  const paths = etcdPaths(directory, walDir);
  const database = join(paths.snapshots, "db");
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
      hasRestoreMarker(database) ||
      Math.abs(statSync(database).mtimeMs - (recordIn(directory).etcdRestore.writtenAt ?? 0)) < 1,
    lastRanAt: () => lastWrite(paths.log),
    writtenAt: () => statSync(database).mtimeMs,
    placedAt: () => statSync(database).ctimeMs,
  });
}

function inspectOwnDirectory(directory: string): TakeoverDirectory {
  const dataDir = join(directory, TAKEOVER_SUBDIRECTORY);
  return lazyFields({
    hasMarker: () =>
      listTakeoverMarkers(join(directory, "member")).some(
        (marker) => marker === expectedTakeoverMarker(dataDir),
      ),
    expectsMarker: () => listTakeoverMarkers(dataDir).length > 0,
    hasData: () => readMember(dataDir)?.hasRun === true || hasActiveLog(join(dataDir, "member")),
    memberId: () => readMember(dataDir)?.memberId,
    logEndAtTakeover: () => readTakeover(dataDir)?.etcd,
    takenOverAt: () => statSync(join(dataDir, TAKEOVER_FILE)).mtimeMs,
    hasPromised: () => readTakeover(dataDir)?.acceptor.promised.round !== 0,
    isLogChosen: () => readTakeover(dataDir)?.acceptor.chosen !== undefined,
    markedLogEnds: () =>
      readdirSync(directory)
        .filter((name) => existsSync(join(directory, name, expectedTakeoverMarker(dataDir)!)))
        .flatMap((name) => lastLogFile({ log: join(directory, name, "wal") })?.last ?? []),
    lastRanAt: () => lastRun(dataDir),
    hasOriginalTimes: () => hasOriginalTimestamps(dataDir),
  });
}

/** Returns an object that reads each of its fields when it is asked for. */
function lazyFields<T extends object>(readers: { readonly [Key in keyof T]: () => T[Key] }): T {
  return new Proxy(readers, { get: (_, key) => readers[key as keyof T]() }) as T;
}

/**
 * Whether the files still have their original timestamps, which a copy may not keep. A member changes its
 * anchor long after creating it, while such a copy does both at once.
 */
function hasOriginalTimestamps(dataDir: string): boolean {
  const anchor = statSync(join(dataDir, "member", "anchor"), { throwIfNoEntry: false });
  if (anchor === undefined || anchor.birthtimeMs === 0) return false;
  return Math.abs(anchor.mtimeMs - anchor.birthtimeMs) > COPY_OF_ONE_FILE_MS;
}

function lastRun(dataDir: string): number {
  return lastWrite(join(dataDir, "member", LOG_DIRECTORY));
}

/** Returns when the newest file was written, in milliseconds; 0 if there is none. */
function lastWrite(directory: string): number {
  if (!existsSync(directory)) return 0;
  return maxOf([0, ...readdirSync(directory).map((name) => statSync(join(directory, name)).mtimeMs)]);
}
