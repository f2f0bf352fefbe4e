/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, lstatSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { maxOf } from "@quorate/base";
import {
  folderProblemText,
  judgeFolder,
  type Contents,
  type EtcdFiles,
  type FolderFlags,
  type FolderProblem,
  type FolderVerdict,
  type MemberRecord,
  type OwnDirectory,
} from "@quorate/lifecycle";
import {
  anchorOf,
  hasBegun,
  isHalfRestored,
  LOG_DIRECTORY,
  ownDirectoryIn,
  readMember,
  readRecord,
  hasTakenOver,
  INSIDE_ETCD,
  isEtcdFolder,
  TAKEOVER_FILE,
} from "@quorate/member-folder";
import { namesIn } from "@quorate/options";
import { EtcdFolder, etcdPlaces, lastLogFile } from "./etcd-folder";
import { isSeenRestore } from "./seen-restore";
import { isMark, takeoverMarkOf, marksIn } from "./takeover-mark";
import { readTakeover } from "./takeover-record";

export interface FolderOptions extends FolderFlags {
  /** The absolute path of `--data-dir`. */
  readonly folder: string;
  /** The directory of etcd's log, if it ran with `--wal-dir`. */
  readonly walDir?: string | undefined;
}

/** The longest time that copying one file takes: see `hasOriginalTimestamps`. */
const COPY_OF_ONE_FILE_MS = 50;

/**
 * Classifies a data directory. It reads only what `judgeFolder` asks for, and changes nothing.
 *
 * @throws {StoredMemberError} A file of Quorate is corrupt.
 */
export function verdictOn(options: FolderOptions): FolderVerdict {
  const { folder } = options;
  const member = join(folder, "member");
  const inputs = lazyFields({
    halfRestored: () => [folder, member].find(isHalfRestored),
    contents: () => contentsOf(folder),
    isNested: () => existsSync(join(member, "member")),
    stored: () => readMember(folder),
    anchored: () => anchorOf(member),
    // A rename changes both times. `chown` changes only the second.
    arrivedAt: () => Math.min(statSync(folder).mtimeMs, statSync(member).ctimeMs),
    ranAt: () => (hasOriginalTimestamps(folder) ? lastRun(folder) : undefined),
    marksRestores: () => recordIn(folder).etcdRestore.isMarked === true,
    etcd: () => inspectEtcdFiles(options),
    own: () => (hasTakenOver(folder) ? inspectOwnDirectory(folder) : undefined),
  });
  return judgeFolder(inputs, options);
}

export function problemTextIn(folder: string, problem: FolderProblem): string {
  return folderProblemText(problem, {
    folder,
    member: join(folder, "member"),
    own: join(folder, INSIDE_ETCD),
  });
}

export function contentsOf(folder: string): Contents {
  const member = join(folder, "member");
  if (existsSync(join(member, LOG_DIRECTORY))) return "quorate";
  if (isEtcdFolder(folder)) return "etcd";
  // A link whose target is missing may lead to a disk that is not mounted yet.
  if (!existsSync(member)) return lstatSync(member, { throwIfNoEntry: false }) ? "other" : "nothing";
  return namesIn(member).every(isMark) ? "nothing" : "other";
}

function recordIn(folder: string): MemberRecord {
  return readRecord(join(ownDirectoryIn(folder), "member"));
}

function inspectEtcdFiles({ folder, walDir }: FolderOptions): EtcdFiles {
  const paths = etcdPlaces(folder, walDir);
  const database = join(paths.snapshots, "db");
  return lazyFields({
    log: () => (isEtcdFolder(folder) ? lastLogFile(paths) : undefined),
    end: () => {
      try {
        return new EtcdFolder(paths).last;
      } catch {
        return undefined;
      }
    },
    isSeen: () =>
      isSeenRestore(database) ||
      Math.abs(statSync(database).mtimeMs - (recordIn(folder).etcdRestore.writtenAt ?? 0)) < 1,
    ranAt: () => lastWrite(paths.log),
    writtenAt: () => statSync(database).mtimeMs,
    placedAt: () => statSync(database).ctimeMs,
  });
}

function inspectOwnDirectory(folder: string): OwnDirectory {
  const dataDir = join(folder, INSIDE_ETCD);
  return lazyFields({
    isMarked: () => marksIn(join(folder, "member")).some((marker) => marker === takeoverMarkOf(dataDir)),
    needsMark: () => marksIn(dataDir).length > 0,
    hasData: () => readMember(dataDir)?.hasRun === true || hasBegun(join(dataDir, "member")),
    memberId: () => readMember(dataDir)?.memberId,
    taken: () => readTakeover(dataDir)?.etcd,
    takenAt: () => statSync(join(dataDir, TAKEOVER_FILE)).mtimeMs,
    hasPromised: () => readTakeover(dataDir)?.acceptor.promised.round !== 0,
    isChosen: () => readTakeover(dataDir)?.acceptor.chosen !== undefined,
    markedLogs: () =>
      readdirSync(folder)
        .filter((name) => existsSync(join(folder, name, takeoverMarkOf(dataDir)!)))
        .flatMap((name) => lastLogFile({ log: join(folder, name, "wal") })?.last ?? []),
    ranAt: () => lastRun(dataDir),
    hasTrueTimes: () => hasOriginalTimestamps(dataDir),
  });
}

/** Returns an object that reads each of its fields when it is asked for. */
function lazyFields<T extends object>(readers: { readonly [Key in keyof T]: () => T[Key] }): T {
  return new Proxy(readers, { get: (_, key) => readers[key as keyof T]() }) as T;
}

/** Whether the files still have their original timestamps, which a copy may not keep. A member changes its anchor long after creating it, while such a copy does both at once. */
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
