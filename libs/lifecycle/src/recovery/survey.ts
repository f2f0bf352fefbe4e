import { awaitedRecovery, type Copy } from "@quorate/lineage";
import {
  hasVote,
  includesMajority,
  type MemberRole,
  type StandbyFlag,
  type VoterSets,
} from "@quorate/quorum";
import { lineageOf, retirementIn, type MemberRecord, type Retired } from "../record";

/** The data of a member, or a backup, as `quorate recover` has found them. */
export interface FoundData extends Copy {
  /** The member's name, "backup", or for quarantined data the member's name and their directory. */
  readonly name: string;
  /** `undefined` for a backup, and for quarantined data: no member can vote with them. */
  readonly memberId?: bigint | undefined;
  readonly where: string;
  readonly revision: number;
  /** A running member can't tell the revisions of the entries that it has not applied yet. */
  readonly unappliedEntries?: number;
  /** Set if its member must not vote with these data again. */
  readonly retiredAs?: Retired["state"] | undefined;
  /** Set for quarantined data, with the names that their member and its cluster had. */
  readonly quarantined?: {
    readonly directory: string;
    readonly name: string;
    readonly cluster: string;
    readonly memberId?: bigint;
  };
  /** Set if its log may be longer. At its client address, a member may tell only its term and its commit index. */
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
  const { state, extraWrites } = retirementIn(record, clusterId) ?? {};
  // The extra writes of a replaced member are those that its successor lacks, not those that its own cluster lacks.
  const hasOwnWrites = state === "diverged" || (state !== "replaced" && extraWrites !== undefined);
  return { lineage: lineageOf(record, clusterId), retiredAs: state, hasOwnWrites };
}

/** A member or a store of backups whose data could not be seen. */
export interface Gap {
  readonly name: string;
  readonly memberId?: bigint | undefined;
  readonly why: string;
  /** Something runs at its addresses, and may have data. */
  readonly mayRun?: boolean;
  /** Set if it is known to have data, and can't be read: a sentence that tells the operator how to make it readable. */
  readonly need?: string;
  /** For backups: the highest revision that they are known to have. A disk with this revision doesn't need them. */
  readonly reach?: number | undefined;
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
}

export const BACKUP = "backup";

/** Shows that a cluster has not lost its quorum. */
export type SignOfLife =
  | { readonly kind: "leader"; readonly seenBy: string }
  | { readonly kind: "majority"; readonly voters: readonly string[] };

/** Returns why the cluster must not be recovered, whatever copy is chosen. */
export function findSignOfLife(survey: Survey): SignOfLife | undefined {
  const { copies, gaps, led } = survey;
  if (led !== undefined) return { kind: "leader", seenBy: led };
  // Members that wait for the first entry of an earlier recovery can't elect a leader, however many they are.
  const running = survey.running.filter(
    (id) => !copies.some(({ memberId, lineage, last }) => memberId === id && awaitedRecovery(lineage, last)),
  );
  const voters = majorityAmong(
    [...running, ...gaps.map(({ mayRun, memberId }) => (mayRun ? memberId : undefined))],
    survey,
  );
  return voters && { kind: "majority", voters };
}

/** Returns the names of the voters with these ids, if they are a majority. */
export function majorityAmong(
  ids: readonly (bigint | undefined)[],
  { members, joint }: Survey,
): string[] | undefined {
  const voters = members.filter(hasVote);
  const present = voters.filter(({ id }) => ids.includes(id));
  const groups = joint === undefined ? [voters.map(({ id }) => id)] : [joint.incoming, joint.outgoing];
  const isMajority = groups.every((group) => includesMajority(group, (id) => ids.includes(id)));
  return isMajority ? present.map(({ name }) => name) : undefined;
}
