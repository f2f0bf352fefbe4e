import type { RareState } from "./rare-states";
import type { FaultCounts } from "./nemesis";

/** The results of one seed that broke no guarantee. */
export interface SimulationReport {
  readonly seed: number;
  readonly members: number;
  readonly acknowledgedWrites: number;
  readonly reads: number;
  readonly unknown: number;
  /** True if the linearizability search finished. It may be too long. */
  readonly searched: boolean;
  /** Elements that were appended to lists and read. */
  readonly listElements: number;
  /** The number of terms with a leader. */
  readonly leaders: number;
  /** The number of faults of each kind. */
  readonly faults: FaultCounts;
  /** Processes that ended because of a failed disk. */
  readonly diskDeaths: number;
  /** Processes that ended between two of their effects. */
  readonly boundaryDeaths: number;
  /** Installed snapshots, and starts with a lost state that the log can't restore. */
  readonly snapshots: number;
  readonly damages: number;
  /** How often a log lost its end, and starts in repair mode. */
  readonly losses: number;
  readonly repairs: number;
  /** Completed membership changes and leadership transfers, and refused requests for them. */
  readonly changes: number;
  readonly transfers: number;
  readonly ordersRefused: number;
  readonly retired: number;
  /** How often a member with the previous version found that it is too old, and ended. */
  readonly refusals: number;
  /** Expired leases, and acknowledged renewals. */
  readonly expired: number;
  readonly renewals: number;
  /** Writes that were refused because of the quota, and how often NOSPACE became active. */
  readonly refusedForSpace: number;
  readonly spaceAlarms: number;
  /** Events and progress messages that watchers received, and how often they were compacted or resumed. */
  readonly watchEvents: number;
  readonly watchProgress: number;
  readonly watchesCompacted: number;
  readonly watchesResumed: number;
  /** The rare states that were reached. */
  readonly rareStates: readonly RareState[];
  /** The simulated time in milliseconds. */
  readonly virtualMs: number;
  /** A hash of all applied entries and responses. The same seed gives the same hash. */
  readonly traceHash: number;
}
