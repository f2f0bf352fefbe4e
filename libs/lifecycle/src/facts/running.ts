import type { Lineage, LogEnd } from "@quorate/lineage";
import type { MemberRecord } from "../record";
import type { Flags } from "./flags";
import type { CopyStatus, Notice } from "./messages";
import type { Answers, ListedMember } from "./questions";

/** What a running member knows about itself. */
export interface RunningMember {
  readonly flags: Flags;
  readonly record: MemberRecord;
  /** The name of its cluster. */
  readonly cluster: string;
  readonly lineage: Lineage;
  readonly memberId: bigint;
  readonly own: CopyStatus;
  readonly writes: {
    /** It certainly has a revision that was written after this time, in milliseconds since 1970. */
    readonly after: number;
    /** A recovery has made its cluster, and it has applied no client's write since. */
    readonly isUnused: boolean;
    /** Whether its log certainly lacks an entry. */
    readonly lacks: (entry: LogEnd) => boolean;
  };
  /** The list of members, as this one has applied it. */
  readonly members: readonly Pick<ListedMember, "id" | "peerUrls">[];
}

/** Everything on which one review of a running member depends. */
export interface RunningFacts extends RunningMember {
  /** `quorate recover` has left an order in the directory. */
  readonly hasOrder?: boolean;
  /** A clone of its cluster has called lately, to say that it exists. */
  readonly isCalledByClone?: boolean | undefined;
  /** `founders` has the responses of the other voters. They are asked only while this member has no leader. */
  readonly heard: Partial<Pick<Answers, "founders" | "notices" | "greetings" | "callers" | "sideReports">>;
  /** The `otherRestores` of the last review. */
  readonly otherRestores?: readonly Notice[] | undefined;
  /** For how many milliseconds the reviews have said `meetsOtherBrokers`. */
  readonly metMs: number;
}
