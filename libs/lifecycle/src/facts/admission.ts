import type { LogEnd } from "@quorate/lineage";
import type { RequestedRole } from "./flags";

/** What a member without usable data asks the leader for. */
export interface AdmissionRequest {
  readonly id: bigint;
  readonly requestedRole: RequestedRole;
  /** The cluster to which it belongs, if it knows that. */
  readonly clusterId?: bigint | undefined;
  /** The id in the data that it still has. A member that a person has removed must not come back by itself. */
  readonly formerId?: bigint | undefined;
  /** The last entry that those data know to be committed. */
  readonly committed?: LogEnd | undefined;
}

/** The leader's response. `why` is a text for people. */
export type Verdict =
  /** `lacksEntry`: the leader lacks the entry that the asking member knows to be committed. */
  | { readonly kind: "granted"; readonly clusterId: bigint; readonly lacksEntry?: boolean }
  | { readonly kind: "wait"; readonly why: string }
  /** The id was removed from the cluster. The member must ask with a new one. */
  | { readonly kind: "expired"; readonly why: string }
  /** Only a person can change this. The leader makes `why` from `cause`, and sends only the text. */
  | { readonly kind: "refused"; readonly why: string; readonly cause?: AdmissionRefusal };

/** A member as the leader's texts name it. */
export interface NamedMember {
  readonly id: bigint;
  readonly name: string;
}

/** Why the leader refuses a request. */
export type AdmissionRefusal =
  | { readonly kind: "other-cluster"; readonly expected: bigint; readonly found: bigint }
  | { readonly kind: "build-too-old" }
  | { readonly kind: "removed-by-person"; readonly id: bigint }
  | { readonly kind: "needs-auto-heal" }
  | { readonly kind: "too-many-learners"; readonly learnersMax: number }
  | { readonly kind: "unknown-name"; readonly name: string }
  /** The list has the member's former id, but no name for it. */
  | { readonly kind: "unnamed"; readonly listed: NamedMember; readonly name: string }
  | { readonly kind: "name-taken"; readonly holder: NamedMember; readonly peerUrls: readonly string[] }
  | { readonly kind: "name-ambiguous"; readonly name: string }
  | { readonly kind: "url-taken"; readonly holder: NamedMember; readonly isSilent: boolean }
  /** The list has the member's peer URL for `holder`, which runs elsewhere. The correction begins with the member `first`. */
  | {
      readonly kind: "url-outdated";
      readonly holder: NamedMember;
      readonly first: { readonly id: bigint; readonly runsAt: readonly string[] };
    }
  /** It has asked to leave. */
  | { readonly kind: "only-voter" };
