import type { Lineage } from "@quorate/lineage";
import type { StateMachine } from "./state-machine";

/**
 * How far the member has come in switching its data to a cluster that a recovery created. Only used if that
 * cluster continues the member's Raft log.
 */
export type Recovery =
  | { readonly state: "none" }
  /**
   * The cluster id in the data is being changed. `order` is the stored instruction for that change. A
   * starting member finishes the change before anything else, and then enters the state `next`.
   */
  | { readonly state: "applying"; readonly order: RecoveryIntent; readonly next: "none" | "following" }
  /**
   * The data now have the new cluster's id, but that cluster's member list may lack this member. So the
   * member must ask the leader to add it under its existing id.
   */
  | { readonly state: "following" };

/**
 * A recovery intent: the stored instruction to continue a log under a new cluster id. See
 * `recovery/in-place.ts`.
 */
export interface RecoveryIntent {
  /** The lineage of the new cluster. */
  readonly lineage: Lineage;
  /**
   * Whether this member is the *source* of the recovery: the member whose data the operator has chosen. The
   * source appends the recovery as an entry to its Raft log, and replicates that entry to the other members.
   */
  readonly isSource: boolean;
  /** The sites whose members are voters after the recovery. By default the voters don't change. */
  readonly sites?: readonly string[] | undefined;
  /**
   * The peer URLs of the member from whose data the recovery starts. The default is its URLs in the member
   * list.
   */
  readonly peerUrls?: readonly string[] | undefined;
  /** The peer URLs of the replaced cluster's members, which the new cluster keeps dialing. */
  readonly formerPeers?: readonly string[] | undefined;
  /**
   * Set if the new cluster may not list this member, so that the member must afterwards ask the leader to add
   * it.
   */
  readonly mayBeUnlisted?: boolean | undefined;
}

/**
 * The allowed transitions of {@link Recovery}. The member on which `quorate recover` runs never enters
 * "applying". That command stores its instruction in a separate file, and not in the member record.
 */
export const RECOVERY_TRANSITIONS: StateMachine<Recovery> = [
  [["none", "following"], "applying", "it meets a successor, or is the source of a failover"],
  [["applying"], "following", "done, and it may be unlisted"],
  [["applying"], "none", "done, and it is listed"],
  [["following"], "none", "a leader lists it"],
];
