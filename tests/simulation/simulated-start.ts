import type { LogStorage, SlottedAnchor } from "@quorate/storage";
import type { AppliedState } from "../../services/raft-node/src/disk/applied-state";
import type { HoldMarkerStore } from "../../services/raft-node/src/apply/hold-marker";
import type { StartDecision } from "../../services/raft-node/src/startup/start-up";

/** The opened storage, and how the process has decided to start. */
export interface SimulatedStart {
  readonly log: LogStorage;
  readonly anchor: SlottedAnchor;
  readonly state: AppliedState;
  readonly holdMarks: HoldMarkerStore;
  readonly mayHaveAppliedUpTo: number;
  readonly decision: StartDecision;
}
