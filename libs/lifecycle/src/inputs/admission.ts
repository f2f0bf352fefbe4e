import type { LogEnd } from "@quorate/lineage";
import type { RequestedRole } from "./flags";

/** The request with which a member without usable data asks the leader to add it to the cluster. */
export interface AdmissionRequest {
  /** The member id under which the member wants to join. */
  readonly id: bigint;
  readonly requestedRole: RequestedRole;
  /** The cluster to which the member belongs, if it knows that. */
  readonly clusterId?: bigint | undefined;
  /**
   * The member id in the old data that the member still has. With it, the leader can refuse a member that an
   * operator has removed on purpose.
   */
  readonly formerId?: bigint | undefined;
  /** The last committed log entry, according to the member's old data. */
  readonly committed?: LogEnd | undefined;
}

/** The leader's response to an {@link AdmissionRequest}. `why` is a text for the operator. */
export type AdmissionVerdict =
  /**
   * The member may join. `lacksEntry` is true if the leader's log lacks the last committed entry of the
   * member's old data (`committed` in the request).
   */
  | { readonly kind: "granted"; readonly clusterId: bigint; readonly lacksEntry?: boolean }
  | { readonly kind: "wait"; readonly why: string }
  /** The id was removed from the cluster. The member must ask with a new one. */
  | { readonly kind: "expired"; readonly why: string }
  /**
   * The request is refused until an operator acts. The leader formats `why` from `cause`, and sends only the
   * text.
   */
  | { readonly kind: "refused"; readonly why: string; readonly cause?: AdmissionRefusal };

/** The id and the name by which the leader's messages refer to a member. */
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
  /** The member list contains the requester's former id, but doesn't record a name for that id. */
  | { readonly kind: "unnamed"; readonly listed: NamedMember; readonly name: string }
  | { readonly kind: "name-taken"; readonly holder: NamedMember; readonly peerUrls: readonly string[] }
  | { readonly kind: "name-ambiguous"; readonly name: string }
  | { readonly kind: "url-taken"; readonly holder: NamedMember; readonly isUnresponsive: boolean }
  /**
   * The member list assigns the requester's peer URL to another member, `holder`, which now runs at a
   * different address. The operator must correct the list, beginning with the member `first`. `runsAt` has
   * that member's actual peer URLs.
   */
  | {
      readonly kind: "url-outdated";
      readonly holder: NamedMember;
      readonly first: { readonly id: bigint; readonly runsAt: readonly string[] };
    }
  /** The member has asked to leave, but it is the only voter. */
  | { readonly kind: "only-voter" };
