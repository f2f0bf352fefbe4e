/**
 * Tells an operator what a recovery from one copy loses.
 *
 * The copy with the newest log is not always enough. Disks that went back in time leave copies that each have acknowledged writes of their
 * own, and a backup may be of another cluster than the folders beside it. So the chosen copy is compared with every other one. The account
 * names revisions only as far as they are proven, and says so where they can't be known.
 */
import { hexId } from "@quorate/base";
import { compareCopies, ancestorOfCopy, type Relation } from "./compare-copies";
import { ancestorIn, isSameCluster } from "./lineage";
import { partingOf } from "./recent-changes";
import { fullestFirst, majorityAmong, mayPrecedeRestore, type FoundData, type Survey } from "./recovery";
import { keptRevisionsText } from "./remedy";

/** What one copy has, and the chosen copy lacks. It ends with the last revision of that copy. */
export type Loss =
  /** `isExact` is false if the loss may also begin later. `fromRevision` is `undefined` if it may begin anywhere. */
  | { readonly kind: "acknowledged"; readonly fromRevision: number | undefined; readonly isExact: boolean }
  /** A deposed leader wrote them, and by Raft's rules no majority had them. */
  | { readonly kind: "unacknowledged"; readonly fromRevision: number }
  /** The copy is of a cluster that has replaced the chosen one. */
  | { readonly kind: "successor" }
  | { readonly kind: "unrelated" };

/** Returns what is lost of `other` if `chosen` becomes the cluster. `undefined`: nothing. */
export function lossOf(other: FoundData, chosen: FoundData): Loss | undefined {
  const relation = compareCopies(other, chosen);
  if (relation === "unrelated") return { kind: "unrelated" };
  if ((relation === "behind" || relation === "equal") && mayPrecedeRestore(chosen, other))
    return { kind: "acknowledged", fromRevision: undefined, isExact: false };
  if (isSameCluster(other.lineage, chosen.lineage)) return lossInOneCluster(other, chosen, relation);
  if (ancestorIn(other.lineage, chosen.lineage) !== undefined) return { kind: "successor" };
  if (relation === "behind") return undefined;
  // The recovered cluster has also kept the entries that its source didn't know to be committed, so it may have more than the fork says.
  const fork = ancestorOfCopy(chosen, other.lineage)?.fork;
  const isSound = other.hasOwnWrites !== true;
  return {
    kind: "acknowledged",
    fromRevision: fork && isSound ? fork.revision + 1 : undefined,
    isExact: false,
  };
}

function lossInOneCluster(other: FoundData, chosen: FoundData, relation: Relation): Loss | undefined {
  const parting = partingOf(other.changes, chosen.changes);
  // Only after disks have gone back in time does the newer log have fewer revisions than another member has applied.
  const isWhole = (chosen.unappliedEntries ?? 0) === 0 && chosen.mayHaveMore !== true;
  const lacksRevisions = isWhole && (other.committed?.revision ?? 0) > chosen.revision;
  if ((relation === "behind" || relation === "equal") && lacksRevisions)
    return { kind: "acknowledged", fromRevision: undefined, isExact: false };
  if (relation === "behind" || relation === "equal") {
    // A cluster that was just recovered has no changes to compare, but its last revision still tells what it lacks.
    const fromRevision =
      parting?.revision ?? (chosen.changes && other.changes ? chosen.revision + 1 : Infinity);
    return fromRevision <= other.revision ? { kind: "unacknowledged", fromRevision } : undefined;
  }
  if (parting?.isFirst === true)
    return { kind: "acknowledged", fromRevision: parting.revision, isExact: true };
  if (parting !== undefined || relation === "diverged")
    return { kind: "acknowledged", fromRevision: undefined, isExact: false };
  // The chosen log is a beginning of the other one, except for entries of an earlier term that were never committed.
  const isBeginning = chosen.last.term === other.last.term && chosen.mayHaveMore !== true;
  const shared = isBeginning ? chosen.revision : chosen.committed?.revision;
  const isExact = shared === chosen.revision && (chosen.unappliedEntries ?? 0) === 0;
  return { kind: "acknowledged", fromRevision: shared === undefined ? undefined : shared + 1, isExact };
}

/**
 * Says what is lost, or may be, if `chosen` becomes the cluster. If that is anything certain, it says the same for the other choices.
 *
 * @param keepsSide The operator has chosen a side of a split brain, so neither another copy nor a plain restart is an alternative.
 */
export function lossLines(chosen: FoundData, survey: Survey, keepsSide = false): string[] {
  const copies = fullestFirst(survey.copies);
  const own = linesAgainst(chosen, copies);
  const choices =
    !keepsSide && own.some((line) => line.startsWith(LOST)) ? copies.filter((copy) => copy !== chosen) : [];
  return [
    ...own,
    ...unseenLines(chosen, survey),
    ...uncomparedLines(chosen, copies),
    ...choices.flatMap((choice) => {
      const lines = linesAgainst(choice, copies);
      const except = copies.some((other) => other !== choice && lossOf(other, choice))
        ? ", except what was given up earlier"
        : "";
      return lines.length === 0
        ? [`With --use ${choice.name}, no copy above has more${except}.`]
        : [`With --use ${choice.name} instead:`, ...lines.map((line) => `  ${line}`)];
    }),
    ...(keepsSide ? [] : restartLines(survey)),
  ];
}

/** Says how old a copy's data are. The last heartbeat doesn't tell that, because a member that lags still hears its leader. */
export function ageText(writtenAt: number | undefined, now: number): string {
  if (writtenAt === undefined) return "the time of its newest write is unknown";
  const seconds = Math.max(0, Math.round((now - writtenAt) / 1000));
  const age =
    seconds < 600
      ? `${seconds} s`
      : seconds < 36_000
        ? `${Math.round(seconds / 60)} minutes`
        : `${Math.round(seconds / 3600)} hours`;
  return `its newest write is ${age} old`;
}

/** What every recovery means for applications. */
export const AFTERMATH =
  "All earlier revisions count as compacted, so watchers and caches read anew. Leases can't be renewed, and run out. Users must log in again.";

const LOST = "LOST";

function linesAgainst(chosen: FoundData, copies: readonly FoundData[]): string[] {
  return copies.flatMap((other) => {
    const loss = other === chosen ? undefined : lossOf(other, chosen);
    return loss === undefined || wasGivenUp(other, chosen, loss) ? [] : [lossText(other, chosen, loss)];
  });
}

/** An earlier recovery or restore has left these data behind, and this choice changes nothing about that. */
function wasGivenUp(other: FoundData, chosen: FoundData, { kind }: Loss): boolean {
  if (other.setAside === undefined || chosen.setAside !== undefined) return false;
  // A backup may be older than the data.
  if (chosen.madeAt !== undefined) return ancestorIn(chosen.lineage, other.lineage) !== undefined;
  return kind !== "successor" && !isSameCluster(other.lineage, chosen.lineage);
}

function lossText(other: FoundData, chosen: FoundData, loss: Loss): string {
  const { name, revision: toRevision, unappliedEntries = 0, committed } = other;
  const more = unappliedEntries > 0 ? `, and the last ${unappliedEntries} entries of its log` : "";
  switch (loss.kind) {
    case "acknowledged": {
      const { fromRevision, isExact } = loss;
      const begins =
        fromRevision === undefined
          ? "It can't be known where the two part."
          : `It can't be known which of them this copy has, too.`;
      const known = committed?.revision ?? toRevision;
      return [
        `${LOST}: what ${name} has beyond this copy: ${keptRevisionsText({ fromRevision, toRevision })}${more}.`,
        ...(isExact ? [] : [begins]),
        ...(known < toRevision ? [`Those after ${known} may never have been acknowledged.`] : []),
      ].join(" ");
    }
    case "unacknowledged":
      return (
        `Dropped: ${keptRevisionsText({ fromRevision: loss.fromRevision, toRevision })} of ${name}, which no client was told of, ` +
        "unless a disk has gone back in time."
      );
    case "successor":
      return `${LOST}: what ${name} has beyond this copy: all writes since its cluster replaced this one, up to revision ${toRevision}${more}.`;
    case "unrelated": {
      // A backup of an earlier build doesn't name the clusters before its own. An old one of an earlier cluster is no reason for alarm.
      const isOld = other.madeAt !== undefined && toRevision <= chosen.revision;
      return (
        `${isOld ? "May be lost" : LOST}: what ${name} has, up to revision ${toRevision}${more}. It is of another cluster ` +
        `(${hexId(other.lineage.clusterId)}), so it can't be known how much of that this copy has.`
      );
    }
  }
}

function unseenLines(chosen: FoundData, { copies, gaps }: Survey): string[] {
  const unread = copies.filter(
    (copy) => copy !== chosen && copy.mayHaveMore === true && lossOf(copy, chosen) === undefined,
  );
  const names = [...gaps.filter(({ memberId }) => memberId !== undefined), ...unread].map(({ name }) => name);
  const isSuccessorMissing =
    copies.some(
      ({ retiredAs, lineage }) => retiredAs === "replaced" && isSameCluster(lineage, chosen.lineage),
    ) && !copies.some(({ lineage }) => ancestorIn(lineage, chosen.lineage));
  return [
    ...(names.length > 0
      ? [`May be lost: writes after revision ${chosen.revision} that only ${names.join(", ")} received.`]
      : []),
    ...(isSuccessorMissing
      ? [
          "May be lost: all writes since an earlier `quorate recover` replaced this copy's cluster. No copy is known to have them.",
        ]
      : []),
  ];
}

/** The ends of two logs prove that one contains the other only if no disk has gone back in time. */
function uncomparedLines(chosen: FoundData, copies: readonly FoundData[]): string[] {
  const names = copies
    .filter((copy) => copy !== chosen && copy.mayHaveMore !== true && lossOf(copy, chosen) === undefined)
    .filter(({ changes }) => partingOf(changes, chosen.changes) === undefined)
    .map(({ name }) => name);
  if (names.length === 0) return [];
  return [
    `Not compared: the writes of ${names.join(", ")}. This copy has those of them that were acknowledged, unless a disk has gone back in time.`,
  ];
}

/** A majority that can still vote needs no recovery, if the leader that it would elect has all that was found. */
function restartLines(survey: Survey): string[] {
  const voting = survey.copies.filter(
    ({ memberId, retiredAs }) => memberId !== undefined && retiredAs === undefined,
  );
  const majority = majorityAmong(
    voting.map(({ memberId }) => memberId),
    survey,
  );
  if (majority === undefined) return [];
  const lines = linesAgainst(fullestFirst(voting)[0]!, survey.copies);
  if (lines.some((line) => line.startsWith(LOST))) return [];
  return [
    `Note: ${majority} ${majority.includes(", ") ? "are" : "is"} a majority. If you can start them, do that instead: ` +
      "it loses nothing, unless a disk has gone back in time.",
  ];
}
