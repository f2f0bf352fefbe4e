import { compareLogEnds } from "./compare-copies";
import type { LogEnd } from "./lineage";
import type { Identity } from "./record";

/** What the directory `member` holds. The *mark* of a takeover, an empty directory `taken-over-ID`, doesn't count as contents. */
export type Contents = "nothing" | "etcd" | "quorate" | "other";

type Ids = Pick<Identity, "memberId" | "clusterId">;

/**
 * What is in a data folder. Operators replace or remove its directory `member` as they do for etcd. After a takeover, `member` has etcd's
 * files, and Quorate's directory lies beside it.
 *
 * Some facts are costly or can't be read in every folder, so each may be read only when it is needed. Times are milliseconds since 1970.
 * A wrong clock or a copy falsifies them, so they decide only in folders of earlier builds, which made no marks.
 */
export interface FolderFacts {
  /** For texts. */
  readonly paths: Readonly<Record<"folder" | "member" | "own", string>>;
  /** The directory into which a restore did not finish. */
  readonly halfRestored: string | undefined;
  readonly contents: Contents;
  /** `member` holds another directory of that name. */
  readonly isNested: boolean;
  /** What `member.json` beside `member` says. */
  readonly stored: (Ids & Pick<Identity, "hasRun">) | undefined;
  /** Whose log is in `member`, if it is one of Quorate. */
  readonly anchored: Ids | undefined;
  /** When `member` came into the folder. */
  readonly arrivedAt: number;
  /** When Quorate last ran in `member`. `undefined`: the folder is a copy with new times. */
  readonly ranAt: number | undefined;
  /** See `MemberRecord`. */
  readonly marksRestores: boolean;
  readonly etcd: EtcdFiles;
  /** `undefined`: no takeover has begun here. */
  readonly own: OwnDirectory | undefined;
}

/** etcd's files in `member`. */
export interface EtcdFiles {
  /** Its last file. */
  readonly log:
    | {
        readonly memberId: bigint | undefined;
        readonly last: LogEnd | undefined;
        readonly snapshots: readonly LogEnd[];
      }
    | undefined;
  /** etcd's data end behind its log if a leader has just sent a snapshot. `undefined`: they can't be read. */
  readonly end: LogEnd | undefined;
  /** Its database comes from a restore, and a member has marked it as seen. */
  readonly isSeen: boolean;
  /** When its log was last written. */
  readonly ranAt: number;
  /** When its database was last written. */
  readonly writtenAt: number;
  /** When its database was put here. */
  readonly placedAt: number;
}

/** Quorate's directory in a folder that it takes over. */
export interface OwnDirectory {
  /** Whether `member` has the mark of this directory. */
  readonly isMarked: boolean;
  /** Earlier builds made no marks. */
  readonly needsMark: boolean;
  /** The takeover has come so far that the member needs etcd's files no more. */
  readonly hasData: boolean;
  readonly memberId: bigint | undefined;
  /** Where etcd's data ended when the takeover began. */
  readonly taken: LogEnd | undefined;
  readonly takenAt: number;
  readonly hasPromised: boolean;
  readonly isChosen: boolean;
  /** The ends of etcd's logs in those directories of the folder that have the mark. */
  readonly markedLogs: readonly LogEnd[];
  readonly ranAt: number;
  /** False for a copy with new times. */
  readonly hasTrueTimes: boolean;
}

/** What has happened to `member` since the last start. As for etcd, it decides which data the member has. */
export type FolderVerdict =
  | { readonly kind: "unchanged" }
  /** The rest of the folder is out of date. `why` says what has happened. */
  | { readonly kind: "outdated"; readonly why: string }
  /** It was replaced under an earlier build, which went on with the former data. */
  | { readonly kind: "ignored" }
  /** etcd and Quorate each have writes that the other lacks. */
  | { readonly kind: "diverged"; readonly text: string }
  | { readonly kind: "refused"; readonly text: string };

export interface FolderFlags {
  readonly initialClusterState: string;
  readonly forceNewCluster: boolean;
}

const UNCHANGED: FolderVerdict = { kind: "unchanged" };
const REMOVED: FolderVerdict = { kind: "outdated", why: "member/ was removed" };
const REPLACED: FolderVerdict = { kind: "outdated", why: "member/ was replaced" };
/** A restore ends etcd's log in this term. The first leader begins the next one. */
export const RESTORED_TERM = 1;
/** Files whose times are closer than this may have been copied or touched by one command. */
const SAME_COMMAND_MS = 1000;

export function judgeFolder(facts: FolderFacts, flags: FolderFlags): FolderVerdict {
  const { halfRestored, own } = facts;
  if (halfRestored !== undefined)
    return refused(
      `A restore into ${halfRestored} did not finish, so the directory holds only half of a backup. Empty it and restore again.`,
    );
  return own === undefined ? judgeOwn(facts, flags) : judgeTakenOver(facts, own, flags);
}

/** In a folder that Quorate began, `member` holds the data, and `member.json` beside it says whose they are. */
function judgeOwn(facts: FolderFacts, { forceNewCluster }: FolderFlags): FolderVerdict {
  const { stored, contents } = facts;
  if (stored === undefined || contents === "other") return UNCHANGED;
  if (contents === "nothing") return stored.hasRun ? REMOVED : UNCHANGED;
  if (contents === "etcd") return REPLACED;
  // An etcd that was started here by mistake has no snapshot in the first term.
  const isRestored = facts.etcd.log?.snapshots.some(({ term }) => term === RESTORED_TERM) === true;
  const isNew = (): boolean => facts.marksRestores || facts.etcd.placedAt > (facts.ranAt ?? Infinity);
  if (isRestored && !facts.etcd.isSeen && isNew()) return mixed(facts);
  const found = facts.anchored ?? stored;
  // --force-new-cluster changes the cluster's id in the data first.
  const isSame =
    found.memberId === stored.memberId && (forceNewCluster || found.clusterId === stored.clusterId);
  return isSame ? UNCHANGED : REPLACED;
}

/** In a folder that was taken over, the data are in Quorate's directory. They count as long as `member` has their mark. */
function judgeTakenOver(facts: FolderFacts, own: OwnDirectory, flags: FolderFlags): FolderVerdict {
  const { contents } = facts;
  if (contents === "nothing" || contents === "other") return judgeWithoutData(facts, own, flags);
  if (own.needsMark && !own.isMarked) return REPLACED;
  if (contents === "quorate") return own.isMarked ? mixed(facts) : replacedUnmarked(facts, own);
  return judgeEtcdFiles(facts, own);
}

function judgeWithoutData(facts: FolderFacts, own: OwnDirectory, flags: FolderFlags): FolderVerdict {
  const { contents, paths } = facts;
  const { isMarked, needsMark } = own;
  if (facts.isNested)
    return refused(
      `${paths.member} holds another directory "member". Put that one in its place, or move it away.`,
    );
  if (contents === "other" && needsMark && !isMarked)
    return refused(
      `${paths.member} was replaced, but holds no whole data of etcd or Quorate. Put whole data there, or remove it to start without data.`,
    );
  if (!own.hasData) {
    // A new cluster without keys would look as if the takeover had worked.
    const looksDone = own.isChosen && flags.initialClusterState === "new";
    if (contents === "nothing" && !isMarked && !looksDone) return REMOVED;
    return refused(
      `The takeover in ${paths.folder} did not finish, and the data of etcd are gone from ${paths.member}. Put them back. To start without data, ` +
        `move ${paths.own} away, too.`,
    );
  }
  if (isMarked || !needsMark) return UNCHANGED;
  // Earlier builds told operators to choose the data of Quorate by renaming `member`, after etcd had run again.
  const { taken } = own;
  return taken !== undefined && own.markedLogs.some((last) => compareLogEnds(last, taken) > 0)
    ? UNCHANGED
    : REMOVED;
}

function judgeEtcdFiles(facts: FolderFacts, own: OwnDirectory): FolderVerdict {
  const { etcd } = facts;
  const { taken, isMarked } = own;
  const log = taken && etcd.log;
  if (taken === undefined || log?.last === undefined) return UNCHANGED;
  const order = compareLogEnds(log.last, taken);
  const isRestored = log.last.term === RESTORED_TERM;
  const isSameMember = log.memberId === (own.memberId ?? log.memberId);
  if (isSameMember && !isRestored && order > 0) return judgeLaterEtcd(facts, own);
  if (!isSameMember || (order !== 0 && compareLogEnds(etcd.end ?? taken, taken) !== 0))
    return isMarked ? REPLACED : replacedUnmarked(facts, own);
  // The log ends where it did at the takeover. It may still be a new restore, because the logs of all restores of one cluster end at the
  // same entry.
  if (!isRestored || etcd.isSeen) return UNCHANGED;
  if (facts.marksRestores) return isMarked ? mixed(facts) : REPLACED;
  if (!own.hasTrueTimes) return UNCHANGED;
  if (etcd.writtenAt < own.takenAt + SAME_COMMAND_MS) return UNCHANGED;
  if (isMarked) return etcd.writtenAt > own.ranAt ? mixed(facts) : UNCHANGED;
  return facts.arrivedAt > own.ranAt ? REPLACED : UNCHANGED;
}

/** etcd has run again since the takeover began. */
function judgeLaterEtcd({ paths, etcd }: FolderFacts, own: OwnDirectory): FolderVerdict {
  const decide = `Decide for all members, while all are stopped: to go on with the data of etcd, move ${paths.own} away on each`;
  if (!own.hasData)
    // A member that has promised nothing in the takeover's ballot may begin again, because no other member relies on it.
    return own.hasPromised
      ? refused(
          `etcd has run again in ${paths.folder} after a takeover that this member did not finish. ${decide}. If the others have served as ` +
            "Quorate and their data count, remove this member, add it again, and start it with an empty directory.",
        )
      : { kind: "outdated", why: "etcd has run again after a takeover that did not finish" };
  const times = { etcd: etcd.ranAt, Quorate: own.ranAt };
  const newer = times.etcd > times.Quorate ? "etcd" : "Quorate";
  // eslint-disable-next-line no-restricted-globals -- it formats a time, and reads no clock
  const when = new Date(times[newer]).toISOString();
  return {
    kind: "diverged",
    text:
      `etcd has run again in ${paths.folder} since Quorate took its data over, so each has writes that the other lacks. The data of ${newer} are newer ` +
      `(${when}), if the times of the files are right. A copy or a wrong clock changes them. ${decide}; to go on with those of Quorate, move snap and wal out of ${paths.member} on each.`,
  };
}

/**
 * Judges a replaced `member` in a folder of an earlier build, which made no marks. That build may have ignored the replacement and gone on
 * with the former data. Using the replacement after an upgrade would then drop all writes since.
 */
function replacedUnmarked(facts: FolderFacts, own: OwnDirectory): FolderVerdict {
  const hasRunSince = own.hasTrueTimes && own.ranAt > facts.arrivedAt;
  // `quorate restore` of a whole folder brings `member.json`, too.
  return hasRunSince && facts.stored === undefined ? { kind: "ignored" } : REPLACED;
}

function mixed({ paths }: FolderFacts): FolderVerdict {
  return refused(
    `Files were written into ${paths.member} over the data that were there. To serve a restore, move that directory away and put ` +
      "the restored one in its place. To go on with the former data, move the new files away.",
  );
}

function refused(text: string): FolderVerdict {
  return { kind: "refused", text };
}
