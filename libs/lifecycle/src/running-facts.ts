import type { CopyStatus } from "./decide-founding";
import type { Answers, Claim, Flags } from "./facts";
import type { Lineage, LogEnd } from "./lineage";
import type { Places } from "./moves";
import type { MemberRecord } from "./record";
import type { OtherCluster } from "./advice/remedy";
import type { Refusal } from "./step";

/** What a running member knows about itself and its surroundings. */
export interface RunningFacts {
  readonly flags: Flags;
  readonly record: MemberRecord;
  /** `quorate recover` has left an order in the folder. */
  readonly hasOrder?: boolean;
  /** The name of its cluster. */
  readonly cluster: string;
  readonly lineage: Lineage;
  readonly own: CopyStatus;
  readonly writes: {
    /** It certainly has a revision that was written after this time, in milliseconds since 1970. */
    readonly after: number;
    /** See `Surroundings`. */
    readonly isUnused: boolean;
    /** Whether its log certainly lacks an entry. */
    readonly lacks: (entry: LogEnd) => boolean;
  };
  readonly memberId: bigint;
  /** As this one has applied them. */
  readonly members: Places["members"];
  /** A copy of its cluster has called lately, to say that it exists. */
  readonly isCalledByCopy?: boolean | undefined;
  /** `founders` has the answers of the other voters. They are asked only while this member has no leader. */
  readonly heard: Partial<Pick<Answers, "founders" | "notices" | "greetings" | "callers" | "claims">>;
  /** For how many milliseconds the reviews have said `meetsOtherBrokers`. */
  readonly metMs: number;
}

export interface Review {
  /** "restart": the next start decides anew, after the changes of the record. */
  readonly step?:
    | { readonly kind: "restart"; readonly changes?: Partial<MemberRecord> }
    | { readonly kind: "change"; readonly changes: Partial<MemberRecord> }
    | Refusal
    | undefined;
  readonly otherCluster?: OtherCluster | undefined;
  /** A broker with the name of this cluster belongs to another one. */
  readonly meetsOtherBrokers?: boolean;
  /** The other cluster, if it has a leader and this member meets it itself. */
  readonly rival?: OtherCluster | undefined;
  /** Only for a cautious member: further peer URLs that its broker may call. */
  readonly calls?: readonly string[];
  /** What it tells a predecessor or successor, and the peer URLs of those that don't hear its notices. */
  readonly claim?: Claim | undefined;
  readonly claimTo?: readonly string[];
}
