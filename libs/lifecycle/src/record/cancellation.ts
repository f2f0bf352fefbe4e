import type { RecoveryId } from "@quorate/lineage";
import type { StateMachine } from "./state-machine";

/**
 * Whether a member of a recovered cluster goes back to the predecessor, because that has kept serving. Only a
 * recovery without writes is cancelled.
 */
export type Cancellation =
  | { readonly state: "none" }
  /**
   * The predecessor runs at these peer URLs. A write may still arrive while Raft runs, so the next start
   * checks the log.
   */
  | { readonly state: "checking"; readonly predecessorUrls: readonly string[] }
  /**
   * The check has found a client write in the log, which the applied state may not show yet. So the recovery
   * can't be cancelled.
   */
  | { readonly state: "ruled-out" }
  /**
   * The member is returning to the predecessor, and ignores the brokers of this recovery. The state outlasts
   * a quarantine.
   */
  | { readonly state: "cancelled"; readonly recovery: RecoveryId };

export const CANCELLATION: StateMachine<Cancellation> = [
  [["none", "cancelled"], "checking", "the predecessor has served on"],
  [["checking"], "ruled-out", "its log has a client's write"],
  [["checking"], "cancelled", "its log has none"],
  [["none", "ruled-out"], "cancelled", "the recovery that it waits to join is cancelled"],
  [["checking", "ruled-out", "cancelled"], "none", "it runs in another cluster"],
];
