import type { Change, Operation, Version } from "./history";
import type { RecordedLease } from "./leases";
import type { MemberHash } from "./durability";
import type { WatchRecord } from "./watches";

/** All recorded data of a run, enough to check it again anywhere. */
export interface RecordedRun {
  /** The workload, the faults and the seed. */
  readonly title: string;
  readonly operations: readonly Operation[];
  /** Prefixes of the keys that only these operations write. `undefined`: all keys. */
  readonly prefixes?: readonly string[];
  /** The prefix of keys with lists. `undefined`: there are no lists. */
  readonly listPrefix?: string;
  /** All changes since the first one, from each of several members. */
  readonly logs: readonly (readonly Change[])[];
  /** The final data of the store. `undefined`: not read. */
  readonly contents?: readonly Version[];
  readonly watches: readonly WatchRecord[];
  readonly compactRevision: number;
  readonly leases: readonly RecordedLease[];
  /** The time when each revision was first seen. Needed for leases. */
  readonly appliedAt: readonly (readonly [revision: number, at: number])[];
  readonly hashes: readonly MemberHash[];
}

export const EMPTY_RUN: RecordedRun = {
  title: "",
  operations: [],
  logs: [],
  watches: [],
  compactRevision: 0,
  leases: [],
  appliedAt: [],
  hashes: [],
};
