import {
  type MemberRole,
  hasVote,
  includesMajority,
  type StandbyFlag,
  type VoterSets,
} from "@quorate/quorum";
import { compareCopies, compareLogEnds, ancestorsHeld, type Copy } from "./compare-copies";
import {
  ANCESTORS_MAX,
  ANY_MARK,
  awaitedRecovery,
  isSameCluster,
  rankedBy,
  supersedes,
  type Ancestor,
  type Fork,
  type Lineage,
} from "./lineage";
import { lineageOf, type MemberRecord, type Retirement } from "./record";

/** The data of a member, or a backup, as `quorate recover` has found them. */
export interface FoundData extends Copy {
  /** The member's name, "backup", or for data that were set aside the member's name and their directory. */
  readonly name: string;
  /** `undefined` for a backup, and for data that were set aside: no member can vote with them. */
  readonly memberId?: bigint | undefined;
  readonly where: string;
  readonly revision: number;
  /** A running member can't tell the revisions of the entries that it has not applied yet. */
  readonly unappliedEntries?: number;
  /** Set if its member must not vote with these data again. */
  readonly retiredAs?: Retirement["cause"] | undefined;
  /** Set for data that a member has given up, with the names that this member and its cluster had. */
  readonly setAside?: {
    readonly directory: string;
    readonly name: string;
    readonly cluster: string;
    readonly memberId?: bigint;
  };
  /** Set if its log may be longer. At its client address, a member of an earlier build tells only its term and its commit index. */
  readonly mayHaveMore?: boolean;
  /** Set for a member whose data directory is here. */
  readonly folder?: string;
  /** When a backup was made, in milliseconds since 1970. */
  readonly madeAt?: number;
  /** When the leader wrote its newest revision, in milliseconds since 1970. */
  readonly writtenAt?: number | undefined;
  /** Its log has lost entries that its state has, so the log can't go on. */
  readonly isLogShort?: boolean;
}

/** Returns what a member's record says about its data, which are of this cluster. */
export function recordedFacts(
  record: MemberRecord,
  clusterId: bigint,
): Pick<FoundData, "lineage" | "retiredAs" | "hasOwnWrites"> {
  const { cause, kept } = record.retirement?.clusterId === clusterId ? record.retirement : {};
  // The kept writes of a replaced member are those that its successor lacks, not those that its own cluster lacks.
  const hasOwnWrites = cause === "diverged" || (cause !== "replaced" && kept !== undefined);
  return { lineage: lineageOf(record, clusterId), retiredAs: cause, hasOwnWrites };
}

/** A member that shows no copy. */
export interface Gap {
  readonly name: string;
  readonly memberId?: bigint | undefined;
  readonly why: string;
  /** Something runs at its addresses, and may have data. */
  readonly mayRun?: boolean;
  /** Set if it is known to hold data, and can't be read. It says what the command needs, as a sentence. */
  readonly need?: string;
}

export interface KnownMember extends StandbyFlag {
  readonly id: bigint;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly role: MemberRole;
}

/** What is left of a cluster. */
export interface Survey {
  readonly members: readonly KnownMember[];
  /** Set while one voter replaces another. Then the cluster needs a majority of the voters before, and one of those after. */
  readonly joint?: VoterSets<bigint> | undefined;
  /** The addresses of the voters' objects of the witness. A joint configuration may have two. */
  readonly witnessObjects?: readonly string[] | undefined;
  readonly copies: readonly FoundData[];
  readonly gaps: readonly Gap[];
  /** The ids of the members that run with their data. Names don't count: during a healing, a voter and a learner share one. */
  readonly running: readonly bigint[];
  /** The name of a member that says it has a leader. */
  readonly led: string | undefined;
  /** Whether all members have last run a build that can follow a recovery in place. */
  readonly canFollow?: boolean | undefined;
}

export const BACKUP = "backup";

/**
 * Returns the copies, the fullest first. Within one cluster, that is the rule of Raft's elections, so that the first has every acknowledged
 * write that any of them has. A recovered cluster comes before the one that it has replaced.
 *
 * Where the comparison gives no order, the members' own cluster comes first, and data that were set aside come last. Among equal copies, a
 * folder on this machine comes first.
 */
export function fullestFirst(copies: readonly FoundData[]): FoundData[] {
  const own = copies.find(({ madeAt, setAside }) => madeAt === undefined && setAside === undefined)?.lineage;
  const isOwn = ({ lineage }: FoundData): number => Number(own !== undefined && isSameCluster(lineage, own));
  const isInUse = ({ setAside }: FoundData): number => Number(setAside === undefined);
  const left = copies.toSorted(
    (a, b) =>
      isInUse(b) - isInUse(a) ||
      isOwn(b) - isOwn(a) ||
      compareLogEnds(b.last, a.last) ||
      Number(b.folder !== undefined) - Number(a.folder !== undefined),
  );
  return rankedBy(left, surpasses);
}

function surpasses(one: FoundData, other: FoundData): boolean {
  if (mayPrecedeRestore(one, other)) return false;
  if (!isSameCluster(one.lineage, other.lineage)) return supersedes(one.lineage, other.lineage);
  return compareCopies(one, other) === "ahead";
}

/**
 * Whether data were perhaps set aside by a restore that made the other copy's cluster. etcd's restore repeats the cluster id and begins the
 * terms anew, so without both marks the older data would seem to be ahead.
 */
export function mayPrecedeRestore(one: FoundData, other: FoundData): boolean {
  if (
    one.setAside === undefined ||
    other.setAside !== undefined ||
    !isSameCluster(one.lineage, other.lineage)
  )
    return false;
  return (
    one.lineage.mark !== other.lineage.mark ||
    (one.lineage.mark === undefined && one.revision < other.revision)
  );
}

/** Returns why the cluster must not be recovered, whatever copy is chosen. */
export function livingReason(survey: Survey): string | undefined {
  const { copies, gaps, led } = survey;
  if (led !== undefined) return `${led} has a leader`;
  // Members that wait for the first entry of an earlier recovery can't elect a leader, however many they are.
  const running = survey.running.filter(
    (id) => !copies.some(({ memberId, lineage, last }) => memberId === id && awaitedRecovery(lineage, last)),
  );
  const alive = majorityAmong(
    [...running, ...gaps.map(({ mayRun, memberId }) => (mayRun ? memberId : undefined))],
    survey,
  );
  return alive && `a majority runs: ${alive}`;
}

/** Returns the names of the voters with these ids, if they are a majority. */
export function majorityAmong(
  ids: readonly (bigint | undefined)[],
  { members, joint }: Survey,
): string | undefined {
  const voters = members.filter(hasVote);
  const present = voters.filter(({ id }) => ids.includes(id));
  const groups = joint === undefined ? [voters.map(({ id }) => id)] : [joint.incoming, joint.outgoing];
  const isMajority = groups.every((group) => includesMajority(group, (id) => ids.includes(id)));
  return isMajority ? present.map(({ name }) => name).join(", ") : undefined;
}

/**
 * Returns the clusters that a recovered cluster replaces, the newest first.
 *
 * @param source The cluster of the chosen copy, which ends at `fork`.
 * @param others The clusters of the other copies, and of the folder.
 * @param replacedAt The time of this recovery.
 */
export function ancestorsOf(
  source: Lineage,
  fork: Fork,
  others: readonly Lineage[],
  replacedAt: number,
): Ancestor[] {
  const earlier = ancestorsHeld(source, fork);
  const named = ({ clusterId, mark }: Lineage): Ancestor =>
    earlier.find((one) => standsFor(one, { clusterId, mark })) ?? { clusterId, mark, replacedAt };
  const all = [
    { clusterId: source.clusterId, mark: source.mark, fork, replacedAt },
    ...others.map(named),
    ...earlier,
  ];
  // A backup of an earlier cluster lacks what that cluster's successors have added, so their forks don't count.
  const forkless = others.flatMap(({ ancestors }) =>
    ancestors.map(({ clusterId, mark }) => ({ clusterId, mark, replacedAt })),
  );
  return withinLimit(
    [...all, ...forkless].filter(
      (ancestor, at, list) => list.findIndex((one) => standsFor(one, ancestor)) === at,
    ),
  );
}

/** The first cluster stays, because the flags of raft-nodes name it. It is the last one with a fork. */
export function withinLimit(ancestors: readonly Ancestor[]): Ancestor[] {
  const first = ancestors.findLastIndex(({ fork }) => fork !== undefined);
  return ancestors.filter((_, at) => at < ANCESTORS_MAX - 1 || at === Math.max(first, ANCESTORS_MAX - 1));
}

/** Whether a lineage that names `one` need not name `other`, because that is the same cluster, or only its id is known. */
function standsFor(one: Ancestor, other: Ancestor): boolean {
  return one.clusterId === other.clusterId && [one.mark, ANY_MARK].includes(other.mark);
}
