/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, lstatSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { maxOf } from "@quorate/base";
import type { EtcdEntryId } from "@quorate/etcd-data";
import { namesIn } from "@quorate/service";
import { anchorOf, hasBegun, isHalfRestored, LOG_DIRECTORY } from "@quorate/raft-node";
import { readMember } from "../folder/member-file";
import { EtcdFolder, etcdPlaces, lastLogFile, type EtcdPlaces } from "./etcd-folder";
import { hasTakenOver, INSIDE_ETCD, isEtcdFolder, TAKEOVER_FILE } from "../folder/member-directory";
import { isMark, markOf, marksIn } from "./takeover-mark";
import { readTakeover } from "./takeover-record";

export interface FolderOptions {
  /** The absolute path of `--data-dir`. */
  readonly folder: string;
  /** The directory of etcd's log, if it ran with `--wal-dir`. */
  readonly walDir?: string | undefined;
  readonly initialClusterState: string;
  readonly forceNewCluster: boolean;
}

/** What has happened to `member` in a data folder since the last start. As for etcd, it decides which data the member has. */
export type Verdict =
  | { readonly kind: "unchanged" }
  /** The rest of the folder is out of date. `why` says what has happened. */
  | { readonly kind: "outdated"; readonly why: string }
  /** It was replaced under an earlier build, which went on with the former data. */
  | { readonly kind: "ignored" }
  /** etcd and Quorate each have writes that the other lacks. */
  | { readonly kind: "diverged"; readonly text: string }
  | { readonly kind: "refused"; readonly text: string };

/** The contents of `member`. Marks don't count. */
export type Contents = "nothing" | "etcd" | "quorate" | "other";

const UNCHANGED: Verdict = { kind: "unchanged" };
const REMOVED: Verdict = { kind: "outdated", why: "member/ was removed" };
const REPLACED: Verdict = { kind: "outdated", why: "member/ was replaced" };
/** A restore ends etcd's log in this term. The first leader begins the next one. */
const RESTORED_TERM = 1;
/** Files whose times are closer than this may have been copied or touched by one command. */
const SAME_COMMAND_MS = 1000;
const COPY_OF_ONE_FILE_MS = 50;

/** Changes nothing. @throws {StoredMemberError} A file of Quorate is damaged. */
export function judgeFolder(options: FolderOptions): Verdict {
  const { folder } = options;
  const member = join(folder, "member");
  const half = [folder, member].find(isHalfRestored);
  if (half !== undefined)
    return refused(
      `A restore into ${half} did not finish, so the directory holds only half of a backup. Empty it and restore again.`,
    );
  return hasTakenOver(folder) ? judgeTakenOver(options) : judgeOwn(options);
}

export function contentsOf(folder: string): Contents {
  const member = join(folder, "member");
  if (existsSync(join(member, LOG_DIRECTORY))) return "quorate";
  if (isEtcdFolder(folder)) return "etcd";
  // A link whose target is missing may lead to a disk that is not mounted yet.
  if (!existsSync(member)) return lstatSync(member, { throwIfNoEntry: false }) ? "other" : "nothing";
  return namesIn(member).every(isMark) ? "nothing" : "other";
}

/** In a folder that Quorate began, `member` holds the data, and `member.json` beside it says whose they are. */
function judgeOwn({ folder, walDir, forceNewCluster }: FolderOptions): Verdict {
  const stored = readMember(folder);
  if (stored === undefined) return UNCHANGED;
  const contents = contentsOf(folder);
  if (contents === "nothing") return stored.hasRun ? REMOVED : UNCHANGED;
  if (contents === "etcd") return REPLACED;
  if (contents === "other") return UNCHANGED;
  const places = etcdPlaces(folder, walDir);
  // An etcd that was started here by mistake has no snapshot in the first term.
  const isCopiedOver =
    isEtcdFolder(folder) &&
    lastLogFile(places)?.snapshots.some(({ term }) => term === RESTORED_TERM) === true &&
    hasTrueTimes(folder) &&
    statSync(join(places.snapshots, "db")).ctimeMs > lastRun(folder);
  if (isCopiedOver) return mixed(folder);
  const found = anchorOf(join(folder, "member")) ?? stored;
  // --force-new-cluster changes the cluster's id in the data first.
  const isSame =
    found.memberId === stored.memberId && (forceNewCluster || found.clusterId === stored.clusterId);
  return isSame ? UNCHANGED : REPLACED;
}

/** In a folder that was taken over, the data are in Quorate's directory. They count as long as `member` has their mark. */
function judgeTakenOver(options: FolderOptions): Verdict {
  const { folder } = options;
  const [member, dataDir] = [join(folder, "member"), join(folder, INSIDE_ETCD)];
  const contents = contentsOf(folder);
  const isMarked = marksIn(member).some((mark) => mark === markOf(dataDir));
  // Earlier builds made no marks.
  const needsMark = marksIn(dataDir).length > 0;
  if (contents === "nothing" || contents === "other")
    return judgeWithoutData(options, { contents, isMarked, needsMark });
  if (needsMark && !isMarked) return REPLACED;
  if (contents === "quorate") return isMarked ? mixed(folder) : replacedUnmarked(folder);
  return judgeEtcdFiles(options, isMarked);
}

function judgeWithoutData(
  { folder, initialClusterState }: FolderOptions,
  { contents, isMarked, needsMark }: { contents: Contents; isMarked: boolean; needsMark: boolean },
): Verdict {
  const [member, dataDir] = [join(folder, "member"), join(folder, INSIDE_ETCD)];
  if (existsSync(join(member, "member")))
    return refused(`${member} holds another directory "member". Put that one in its place, or move it away.`);
  if (contents === "other" && needsMark && !isMarked)
    return refused(
      `${member} was replaced, but holds no whole data of etcd or Quorate. Put whole data there, or remove it to start without data.`,
    );
  if (!hasOwnData(dataDir)) {
    // A new cluster without keys would look as if the takeover had worked.
    const looksDone = readTakeover(dataDir)?.acceptor.chosen !== undefined && initialClusterState === "new";
    if (contents === "nothing" && !isMarked && !looksDone) return REMOVED;
    return refused(
      `The takeover in ${folder} did not finish, and the data of etcd are gone from ${member}. Put them back. To start without data, ` +
        `move ${dataDir} away, too.`,
    );
  }
  return isMarked || !needsMark || wasDecidedForQuorate(folder) ? UNCHANGED : REMOVED;
}

/** Whether `member` was renamed after etcd had run again. Earlier builds told operators to choose the data of Quorate in this way. */
function wasDecidedForQuorate(folder: string): boolean {
  const dataDir = join(folder, INSIDE_ETCD);
  const [mark, taken] = [markOf(dataDir)!, readTakeover(dataDir)?.etcd];
  return readdirSync(folder).some((name) => {
    if (taken === undefined || !existsSync(join(folder, name, mark))) return false;
    const last = lastLogFile({ log: join(folder, name, "wal") })?.last;
    return last !== undefined && isLater(last, taken);
  });
}

function judgeEtcdFiles({ folder, walDir }: FolderOptions, isMarked: boolean): Verdict {
  const dataDir = join(folder, INSIDE_ETCD);
  const places = etcdPlaces(folder, walDir);
  const taken = readTakeover(dataDir)?.etcd;
  const log = taken && lastLogFile(places);
  if (taken === undefined || log?.last === undefined) return UNCHANGED;
  const isRestored = log.last.term === RESTORED_TERM;
  const isSameMember = log.memberId === (readMember(dataDir) ?? log).memberId;
  if (isSameMember && !isRestored && isLater(log.last, taken)) return judgeLaterEtcd(folder, places);
  if (!isSameMember || (isOther(log.last, taken) && isOther(endOfData(places) ?? taken, taken)))
    return isMarked ? REPLACED : replacedUnmarked(folder);
  // The logs of all restores of one cluster end alike. Without a new `member` that lacks the mark, only the times are left.
  if (!isRestored || !hasTrueTimes(dataDir)) return UNCHANGED;
  const written = statSync(join(places.snapshots, "db")).mtimeMs;
  if (written < statSync(join(dataDir, TAKEOVER_FILE)).mtimeMs + SAME_COMMAND_MS) return UNCHANGED;
  if (isMarked) return written > lastRun(dataDir) ? mixed(folder) : UNCHANGED;
  return arrivalOfMember(folder) > lastRun(dataDir) ? REPLACED : UNCHANGED;
}

/** etcd has run again since the takeover began. */
function judgeLaterEtcd(folder: string, places: EtcdPlaces): Verdict {
  const [member, dataDir] = [join(folder, "member"), join(folder, INSIDE_ETCD)];
  const decide = `Decide for all members, while all are stopped: to go on with the data of etcd, move ${dataDir} away on each`;
  if (!hasOwnData(dataDir))
    // No other member relies on one that has promised nothing.
    return readTakeover(dataDir)!.acceptor.promised.round === 0
      ? { kind: "outdated", why: "etcd has run again after a takeover that did not finish" }
      : refused(
          `etcd has run again in ${folder} after a takeover that this member did not finish. ${decide}. If the others have served as ` +
            "Quorate and their data count, remove this member, add it again, and start it with an empty directory.",
        );
  const times = { etcd: lastWrite(places.log), Quorate: lastRun(dataDir) };
  const newer = times.etcd > times.Quorate ? "etcd" : "Quorate";
  return {
    kind: "diverged",
    text:
      `etcd has run again in ${folder} since Quorate took its data over, so each has writes that the other lacks. The data of ${newer} are newer ` +
      `(${new Date(times[newer]).toISOString()}). ${decide}; to go on with those of Quorate, move snap and wal out of ${member} on each.`,
  };
}

/** An upgrade must not bring back a restore that an earlier build has passed over, and so drop all writes since then. */
function replacedUnmarked(folder: string): Verdict {
  const dataDir = join(folder, INSIDE_ETCD);
  const hasRunSince = hasTrueTimes(dataDir) && lastRun(dataDir) > arrivalOfMember(folder);
  // `quorate restore` of a whole folder brings `member.json`, too.
  return hasRunSince && readMember(folder) === undefined ? { kind: "ignored" } : REPLACED;
}

function mixed(folder: string): Verdict {
  return refused(
    `Files were written into ${join(folder, "member")} over the data that were there. To serve a restore, move that directory away and put ` +
      "the restored one in its place. To go on with the former data, move the new files away.",
  );
}

function refused(text: string): Verdict {
  return { kind: "refused", text };
}

/** Whether the takeover has come so far that the member needs etcd's files no more. */
function hasOwnData(dataDir: string): boolean {
  return readMember(dataDir)?.hasRun === true || hasBegun(join(dataDir, "member"));
}

/** etcd's data end behind its log if a leader has just sent a snapshot. @returns `undefined` if they can't be read. */
function endOfData(places: EtcdPlaces): EtcdEntryId | undefined {
  try {
    return new EtcdFolder(places).last;
  } catch {
    return undefined;
  }
}

function isLater(one: EtcdEntryId, other: EtcdEntryId): boolean {
  return one.term === other.term ? one.index > other.index : one.term > other.term;
}

function isOther(one: EtcdEntryId, other: EtcdEntryId): boolean {
  return one.term !== other.term || one.index !== other.index;
}

/** False for a copy with new times. A member changes its anchor long after it has created it, and such a copy does both at once. */
function hasTrueTimes(dataDir: string): boolean {
  const anchor = statSync(join(dataDir, "member", "anchor"), { throwIfNoEntry: false });
  if (anchor === undefined || anchor.birthtimeMs === 0) return false;
  return Math.abs(anchor.mtimeMs - anchor.birthtimeMs) > COPY_OF_ONE_FILE_MS;
}

/** A rename changes both times. `chown` changes only the second. */
function arrivalOfMember(folder: string): number {
  return Math.min(statSync(folder).mtimeMs, statSync(join(folder, "member")).ctimeMs);
}

function lastRun(dataDir: string): number {
  return lastWrite(join(dataDir, "member", LOG_DIRECTORY));
}

/** Returns when the newest file was written, in milliseconds; 0 if there is none. */
function lastWrite(directory: string): number {
  if (!existsSync(directory)) return 0;
  return maxOf([0, ...readdirSync(directory).map((name) => statSync(join(directory, name)).mtimeMs)]);
}
