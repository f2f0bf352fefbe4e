import { type MemberRole, hasVote, includesMajority, type VoterSets } from "@quorate/quorum";
import { compareCopies, compareLogEnds, type Copy } from "./compare-copies";
import { ANCESTORS_MAX, isSameCluster, type Ancestor, type Fork, type Lineage } from "./lineage";

/** The data of a member, or a backup, as `quorate recover` has found them. */
export interface FoundData extends Copy {
  /** The member's name, or "backup". */
  readonly name: string;
  /** `undefined` for a backup. */
  readonly memberId?: bigint | undefined;
  readonly where: string;
  readonly revision: number;
  /** Set if its log may be longer. At its client address, a member of an earlier build tells only its term and its commit index. */
  readonly mayHaveMore?: boolean;
  /** Set for a member whose data directory is here. */
  readonly folder?: string;
  /** When a backup was made, in milliseconds since 1970. */
  readonly madeAt?: number;
}

/** A member that shows no copy. */
export interface Gap {
  readonly name: string;
  readonly memberId?: bigint | undefined;
  readonly why: string;
  /** Something runs at its addresses, and may have data. */
  readonly mayRun?: boolean;
}

export interface KnownMember {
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
  readonly copies: readonly FoundData[];
  readonly gaps: readonly Gap[];
  /** The ids of the members that run with their data. Names don't count: during a healing, a voter and a learner share one. */
  readonly running: readonly bigint[];
  /** The name of a member that says it has a leader. */
  readonly led: string | undefined;
}

export const BACKUP = "backup";

/**
 * Returns the copies, the fullest first: by the rule of Raft's elections, so that it has every acknowledged write that any of them has.
 * Among equal ones, a folder on this machine comes first. A backup of an earlier cluster can't be compared, and comes last.
 */
export function fullestFirst(copies: readonly FoundData[]): FoundData[] {
  const own = copies.find(({ madeAt }) => madeAt === undefined)?.lineage;
  const isOwn = ({ lineage }: FoundData): number => Number(own !== undefined && isSameCluster(lineage, own));
  return copies.toSorted(
    (a, b) =>
      isOwn(b) - isOwn(a) ||
      compareLogEnds(b.last, a.last) ||
      Number(b.folder !== undefined) - Number(a.folder !== undefined),
  );
}

/** Returns why the cluster must not be recovered, whatever copy is chosen. */
export function livingReason(survey: Survey): string | undefined {
  const { running, gaps, led } = survey;
  if (led !== undefined) return `${led} has a leader`;
  const alive = majorityAmong(
    [...running, ...gaps.map(({ mayRun, memberId }) => (mayRun ? memberId : undefined))],
    survey,
  );
  return alive && `a majority runs: ${alive}`;
}

/** Returns the names of the voters with these ids, if they are a majority. */
function majorityAmong(ids: readonly (bigint | undefined)[], { members, joint }: Survey): string | undefined {
  const voters = members.filter(hasVote);
  const present = voters.filter(({ id }) => ids.includes(id));
  const groups = joint === undefined ? [voters.map(({ id }) => id)] : [joint.incoming, joint.outgoing];
  const isMajority = groups.every((group) => includesMajority(group, (id) => ids.includes(id)));
  return isMajority ? present.map(({ name }) => name).join(", ") : undefined;
}

/** Says what is lost, or may be, if `chosen` becomes the cluster. */
export function lossLines(chosen: FoundData, survey: Survey): string[] {
  const { copies, gaps } = survey;
  const others = fullestFirst(copies).filter((copy) => copy !== chosen);
  const fuller = others.filter((copy) => {
    const relation = compareCopies(copy, chosen);
    // A backup of an earlier cluster can't be compared with the members, and lacks all that they have written since.
    return relation === "unrelated" ? copy.madeAt === undefined : ["ahead", "diverged"].includes(relation);
  });
  const unseen = [...gaps, ...others.filter((copy) => copy.mayHaveMore === true && !fuller.includes(copy))]
    .map(({ name }) => name)
    .filter((name) => name !== BACKUP);
  const majority = majorityAmong(
    copies.map(({ memberId }) => memberId),
    survey,
  );
  return [
    ...fuller.map(
      ({ name, revision }) => `LOST: what ${name} has beyond this copy, up to revision ${revision}.`,
    ),
    ...(unseen.length > 0
      ? [`May be lost: writes after revision ${chosen.revision} that only ${unseen.join(", ")} received.`]
      : []),
    ...(majority === undefined
      ? []
      : [
          `Note: ${majority} ${majority.includes(", ") ? "are" : "is"} a majority. If you can start them, do that instead: it loses nothing.`,
        ]),
  ];
}

/**
 * Returns the clusters that a recovered cluster replaces, the newest first.
 *
 * @param source The cluster of the chosen copy, which ends at `fork`.
 * @param others The clusters of the other copies, and of the folder.
 */
export function ancestorsOf(source: Lineage, fork: Fork, others: readonly Lineage[]): Ancestor[] {
  const named = ({ clusterId, mark }: Lineage): Ancestor => ({ clusterId, mark });
  const all = [{ ...named(source), fork }, ...others.map(named), ...source.ancestors];
  // A backup of an earlier cluster lacks what that cluster's successors have added, so their forks don't count.
  const forkless = others.flatMap(({ ancestors }) =>
    ancestors.map(({ clusterId, mark }) => ({ clusterId, mark })),
  );
  return [...all, ...forkless]
    .filter(({ clusterId }, at, list) => list.findIndex((one) => one.clusterId === clusterId) === at)
    .slice(0, ANCESTORS_MAX);
}
