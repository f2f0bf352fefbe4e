import type { RecoveryId } from "@quorate/lineage";
import type { StateMachine } from "./state-machine";

/**
 * The progress of cancelling a recovery, as stored by a member of the cluster that the recovery created. If
 * the former cluster (the predecessor) has kept serving, the member returns to it. A recovery is cancelled
 * only if its cluster has taken no client write.
 */
export type Cancellation =
  | { readonly state: "none" }
  /**
   * The former cluster runs at these peer URLs, and the member wants to return to it. A client write could
   * still arrive while Raft runs, so the member restarts and checks its log for writes first.
   */
  | { readonly state: "checking"; readonly predecessorUrls: readonly string[] }
  /**
   * The check has found a client write in the log, which the applied state may not show yet. So the recovery
   * can't be cancelled.
   */
  | { readonly state: "ruled-out" }
  /**
   * The recovery is cancelled. The member is returning to the former cluster, and ignores the brokers of the
   * cluster that this recovery created. This state is kept when the member's data are moved aside
   * (quarantined).
   */
  | { readonly state: "cancelled"; readonly recovery: RecoveryId };

export const CANCELLATION_TRANSITIONS: StateMachine<Cancellation> = [
  [["none", "cancelled"], "checking", "the predecessor has served on"],
  [["checking"], "ruled-out", "its log has a client's write"],
  [["checking"], "cancelled", "its log has none"],
  [["none", "ruled-out"], "cancelled", "the recovery that it waits to join is cancelled"],
  [["checking", "ruled-out", "cancelled"], "none", "it runs in another cluster"],
];
