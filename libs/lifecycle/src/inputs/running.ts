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
  /** What the member knows about the writes in its data. */
  readonly writes: {
    /** A lower bound for the time of the member's newest revision, in milliseconds since 1970. */
    readonly writtenAfter: number;
    /**
     * Whether a recovery created the member's cluster, and the member has applied no client write since that
     * recovery.
     */
    readonly isUnused: boolean;
    /** Whether the member's log certainly lacks this entry. */
    readonly lacksEntry: (entry: LogEnd) => boolean;
  };
  /** The list of members, as this one has applied it. */
  readonly members: readonly Pick<ListedMember, "id" | "peerUrls">[];
}

/**
 * The input of `review`, the periodic check in which a running member looks for other clusters of the same
 * name.
 */
export interface ReviewInput extends RunningMember {
  /**
   * Whether `quorate recover` has left a recovery intent in the data directory. That is the stored
   * instruction to turn this member's data into a new cluster.
   */
  readonly hasRecoveryIntent?: boolean;
  /**
   * Whether a clone of this cluster (one started from copied disks) has dialed this member lately to announce
   * itself.
   */
  readonly isDialedByClone?: boolean | undefined;
  /**
   * The query responses that were collected for this periodic review. `initialMembers` holds the responses of
   * the other voters, which are queried only while this member has no leader.
   */
  readonly responses: Partial<
    Pick<QueryResponses, "initialMembers" | "notices" | "serverInfos" | "callers" | "sideReports">
  >;
  /**
   * The leader notices (announcements of term and leader) of members that were restored to a different point
   * in time. They are carried over from the previous periodic check.
   */
  readonly otherRestores?: readonly PeerLeaderNotice[] | undefined;
  /**
   * For how many milliseconds this member has seen the brokers of another cluster without a break. The time
   * is measured over the earlier periodic checks that returned `seesOtherBrokers`.
   */
  readonly otherBrokersSeenMs: number;
}
