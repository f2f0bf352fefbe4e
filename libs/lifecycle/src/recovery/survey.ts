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
  /**
   * The name of this copy: the member's name, or "backup". For quarantined (set-aside) data, it is the
   * member's name plus the directory.
   */
  readonly name: string;
  /**
   * The id of the member that has this copy. `undefined` for a backup and for quarantined (set-aside) data,
   * because no member can vote with those.
   */
  readonly memberId?: bigint | undefined;
  /** Where the copy was found, as a text for the operator. */
  readonly where: string;
  readonly revision: number;
  /**
   * How many log entries a running member has not applied yet. The member can't report the revisions of those
   * entries.
   */
  readonly unappliedEntries?: number;
  /** Set if the data are retired (intact, but barred from voting). The value is the reason. */
  readonly retiredAs?: Retired["state"] | undefined;
  /**
   * Set if the data are quarantined (moved aside as unusable). Holds the quarantine directory, and the names
   * of the member and the cluster that the data belonged to.
   */
  readonly quarantined?: {
    readonly directory: string;
    readonly name: string;
    readonly cluster: string;
    readonly memberId?: bigint;
  };
  /**
   * Set if the copy's log may extend beyond `last`. That happens if the member was queried at its client
   * address, because there it may report only its term and its commit index.
   */
  readonly mayHaveLongerLog?: boolean;
  /** The path of the member's data directory, if that is on this machine. */
  readonly directory?: string;
  /** When a backup was made, in milliseconds since 1970. */
  readonly backupCreatedAt?: number;
  /** When the leader wrote the newest revision of this copy, in milliseconds since 1970. */
  readonly writtenAt?: number | undefined;
  /**
   * Set if the copy's Raft log ends before the index that its state has applied. A recovery can't continue
   * such a log in place.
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
  // `hasOwnWrites` means that the data have writes which the member's own cluster lacks. In the state
  // "replaced", `extraWrites` doesn't show that: it lists writes that are missing only in the cluster that a
  // recovery created.
  const hasOwnWrites = state === "diverged" || (state !== "replaced" && extraWrites !== undefined);
  return { lineage: lineageOf(record, clusterId), retiredAs: state, hasOwnWrites };
}

/** A member or a store of backups whose data could not be seen. */
export interface SurveyGap {
  readonly name: string;
  readonly memberId?: bigint | undefined;
  readonly why: string;
  /** Set if a process is running at the member's addresses. That process may have data. */
  readonly mayRun?: boolean;
  /**
   * A sentence that tells the operator how to make the data readable. Set if the data are known to exist, but
   * can't be read.
   */
  readonly howToRead?: string;
  /**
   * For a backup store: the highest revision that its backups are known to have. If a member's disk has this
   * revision, the recovery doesn't need the backups.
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
   * The two voter sets of a joint Raft configuration. Set while one voter replaces another. The cluster then
   * needs a majority in both the old and the new set.
   */
  readonly joint?: VoterSets<bigint> | undefined;
  /**
   * The keys of the voters' tie-breaker objects in the witness store. A joint Raft configuration may have
   * two.
   */
  readonly witnessObjects?: readonly string[] | undefined;
  readonly copies: readonly SurveyedCopy[];
  /** The members and backup stores whose data could not be seen. */
  readonly gaps: readonly SurveyGap[];
  /**
   * The ids of the members that are running with their data. Ids are used instead of names, because a voter
   * and the learner that replaces it share one name.
   */
  readonly running: readonly bigint[];
  /** The name of a member that says it has a leader. */
  readonly memberWithLeader: string | undefined;
}

export const BACKUP_COPY_NAME = "backup";

/** Evidence that a cluster has not lost its quorum. */
export type SignOfLife =
  | { readonly kind: "leader"; readonly seenBy: string }
  | { readonly kind: "majority"; readonly voters: readonly string[] };

/**
 * Returns evidence that the cluster still has a quorum, in which case it must not be recovered. Returns
 * `undefined` if there is no such evidence.
 */
export function findSignOfLife(survey: Survey): SignOfLife | undefined {
  const { copies, gaps, memberWithLeader } = survey;
  if (memberWithLeader !== undefined) return { kind: "leader", seenBy: memberWithLeader };
  // Members that have switched to an earlier recovery's cluster, but haven't received its first log entry,
  // can't elect a leader. So they don't count towards a majority.
  const runningIds = survey.running.filter(
    (id) =>
      !copies.some(({ memberId, lineage, last }) => memberId === id && missingRecoveryEntry(lineage, last)),
  );
  const voters = majorityAmong(
    [...runningIds, ...gaps.map(({ mayRun, memberId }) => (mayRun ? memberId : undefined))],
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
  const presentVoters = voters.filter(({ id }) => ids.includes(id));
  const voterSets = joint === undefined ? [voters.map(({ id }) => id)] : [joint.incoming, joint.outgoing];
  const isMajority = voterSets.every((voterSet) => includesMajority(voterSet, (id) => ids.includes(id)));
  return isMajority ? presentVoters.map(({ name }) => name) : undefined;
}
