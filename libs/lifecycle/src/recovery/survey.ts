import { missingRecoveryEntry, type Copy } from "@quorate/lineage";
import {
  hasVote,
  includesMajority,
  type MemberRole,
  type StandbyFlag,
  type VoterSets,
} from "@quorate/quorum";
import { lineageOf, retirementIn, type MemberRecord, type Retired } from "../record";

/** The data of a member, or a backup, as `quorate recover` has found them. */
export interface SurveyedCopy extends Copy {
  /** The member's name, "backup", or for quarantined data the member's name and their directory. */
  readonly name: string;
  /** `undefined` for a backup, and for quarantined data: no member can vote with them. */
  readonly memberId?: bigint | undefined;
  readonly where: string;
  readonly revision: number;
  /** How many log entries a running member has not applied yet. It can't report their revisions. */
  readonly unappliedEntries?: number;
  /** Why the data are retired, if their member must not vote with them again. */
  readonly retiredAs?: Retired["state"] | undefined;
  /** Set for quarantined data, with the names that their member and its cluster had. */
  readonly quarantined?: {
    readonly directory: string;
    readonly name: string;
    readonly cluster: string;
    readonly memberId?: bigint;
  };
  /**
   * Set if the copy's log may be longer than `last`. At its client address, a member may report only its term
   * and its commit index.
   */
  readonly mayHaveLongerLog?: boolean;
  /** The path of the member's data directory, if that is on this machine. */
  readonly directory?: string;
  /** When a backup was made, in milliseconds since 1970. */
  readonly backupCreatedAt?: number;
  /** When the leader wrote its newest revision, in milliseconds since 1970. */
  readonly writtenAt?: number | undefined;
  /**
   * Set if the copy's log has lost entries that its state has applied, so that the log can't be continued.
   */
  readonly isLogShort?: boolean;
}

/**
 * Returns the fields of a surveyed copy that come from its member's record. `clusterId` is the cluster of the
 * data.
 */
export function copyFieldsFromRecord(
  record: MemberRecord,
  clusterId: bigint,
): Pick<SurveyedCopy, "lineage" | "retiredAs" | "hasOwnWrites"> {
  const { state, extraWrites } = retirementIn(record, clusterId) ?? {};
  // The extra writes of a replaced member are those that its successor lacks, not those that its own cluster
  // lacks.
  const hasOwnWrites = state === "diverged" || (state !== "replaced" && extraWrites !== undefined);
  return { lineage: lineageOf(record, clusterId), retiredAs: state, hasOwnWrites };
}

/** A member or a store of backups whose data could not be seen. */
export interface SurveyGap {
  readonly name: string;
  readonly memberId?: bigint | undefined;
  readonly why: string;
  /** Set if a process runs at its addresses, and may have data. */
  readonly mayRun?: boolean;
  /**
   * A sentence that tells the operator how to make the data readable. Set if they are known to exist, but
   * can't be read.
   */
  readonly howToRead?: string;
  /**
   * For backups: the highest revision that they are known to have. A disk with this revision doesn't need
   * them.
   */
  readonly highestRevision?: number | undefined;
}

export interface KnownMember extends StandbyFlag {
  readonly id: bigint;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly role: MemberRole;
}

/**
 * What `quorate recover` has found of a cluster: its members, the copies of its data, and what could not be
 * seen.
 */
export interface Survey {
  readonly members: readonly KnownMember[];
  /**
   * Set while one voter replaces another. Then the cluster needs a majority of the voters before, and one of
   * those after.
   */
  readonly joint?: VoterSets<bigint> | undefined;
  /** The witness keys of the voters. A joint configuration may have two. */
  readonly witnessObjects?: readonly string[] | undefined;
  readonly copies: readonly SurveyedCopy[];
  readonly gaps: readonly SurveyGap[];
  /**
   * The ids of the members that run with their data. Names don't count: during a healing, a voter and a
   * learner share one.
   */
  readonly running: readonly bigint[];
  /** The name of a member that says it has a leader. */
  readonly memberWithLeader: string | undefined;
}

export const BACKUP = "backup";

/** Evidence that a cluster has not lost its quorum. */
export type SignOfLife =
  | { readonly kind: "leader"; readonly seenBy: string }
  | { readonly kind: "majority"; readonly voters: readonly string[] };

/** Returns why the cluster must not be recovered, whatever copy is chosen. */
export function findSignOfLife(survey: Survey): SignOfLife | undefined {
  const { copies, gaps, memberWithLeader } = survey;
  if (memberWithLeader !== undefined) return { kind: "leader", seenBy: memberWithLeader };
  // Members that wait for the first entry of an earlier recovery can't elect a leader, however many they are.
  const running = survey.running.filter(
    (id) =>
      !copies.some(({ memberId, lineage, last }) => memberId === id && missingRecoveryEntry(lineage, last)),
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
