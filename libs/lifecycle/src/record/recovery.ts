import type { Lineage } from "@quorate/lineage";
import type { StateMachine } from "./state-machine";

/** The progress of the member's data in moving to a recovered cluster that continues their log. */
export type Recovery =
  | { readonly state: "none" }
  /**
   * The data are changing their cluster id. A start finishes that before anything else, and then goes to the
   * state `next`.
   */
  | { readonly state: "applying"; readonly order: RecoveryIntent; readonly next: "none" | "following" }
  /**
   * The data belong to the new cluster, but its leader may not list this member. So the member must ask for
   * admission under its id.
   */
  | { readonly state: "following" };

/**
 * A recovery intent: the stored instruction to continue a log under a new cluster id. See
 * `recovery/in-place.ts`.
 */
export interface RecoveryIntent {
  readonly lineage: Lineage;
  /**
   * Whether this member is the *source*, the copy that the operator has chosen. The source writes the
   * recovery into its log, and the others get that entry from it.
   */
  readonly isSource: boolean;
  /** The sites that vote afterwards. Default: the voters stay. */
  readonly sites?: readonly string[] | undefined;
  /** The source's addresses. Default: those in the list of members. */
  readonly peerUrls?: readonly string[] | undefined;
  readonly formerPeers?: readonly string[] | undefined;
  /** Set if the member must ask the new leader for admission afterwards. */
  readonly mayBeUnlisted?: boolean | undefined;
}

/**
 * The transitions of {@link Recovery}. `quorate recover` leaves its intent in a file beside the record, so
 * its source doesn't pass through "applying".
 */
export const RECOVERY: StateMachine<Recovery> = [
  [["none", "following"], "applying", "it meets a successor, or is the source of a failover"],
  [["applying"], "following", "done, and it may be unlisted"],
  [["applying"], "none", "done, and it is listed"],
  [["following"], "none", "a leader lists it"],
];
