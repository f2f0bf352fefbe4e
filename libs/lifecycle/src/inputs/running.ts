import type { Lineage, LogEnd } from "@quorate/lineage";
import type { MemberRecord } from "../record";
import type { Flags } from "./flags";
import type { CopyStatus, PeerLeaderNotice } from "./messages";
import type { QueryResponses, ListedMember } from "./queries";

/** What a running member knows about itself. */
export interface RunningMember {
  readonly flags: Flags;
  readonly record: MemberRecord;
  /** The name of the member's cluster. */
  readonly cluster: string;
  readonly lineage: Lineage;
  readonly memberId: bigint;
  readonly ownStatus: CopyStatus;
  readonly writes: {
    /** A lower bound for the time of the member's newest revision, in milliseconds since 1970. */
    readonly writtenAfter: number;
    /** Whether a recovery has made the member's cluster, and the member has applied no client write since. */
    readonly isUnused: boolean;
    /** Whether the member's log certainly lacks this entry. */
    readonly lacksEntry: (entry: LogEnd) => boolean;
  };
  /** The list of members, as this one has applied it. */
  readonly members: readonly Pick<ListedMember, "id" | "peerUrls">[];
}

/** Everything on which one review of a running member depends. */
export interface ReviewInput extends RunningMember {
  /** Whether `quorate recover` has left a recovery intent in the directory. */
  readonly hasRecoveryIntent?: boolean;
  /** Whether a clone of this member's cluster has dialed it lately, to announce that it exists. */
  readonly isDialedByClone?: boolean | undefined;
  /**
   * The responses that the host has collected for this review. `initialMembers` has those of the other
   * voters, which are queried only while this member has no leader.
   */
  readonly responses: Partial<
    Pick<QueryResponses, "initialMembers" | "notices" | "serverInfos" | "callers" | "sideReports">
  >;
  /** The `otherRestores` of the last review. */
  readonly otherRestores?: readonly PeerLeaderNotice[] | undefined;
  /** For how many milliseconds the reviews have reported `seesOtherBrokers`. */
  readonly otherBrokersSeenMs: number;
}
