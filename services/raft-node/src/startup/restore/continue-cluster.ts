import type { Configuration, MemberId } from "@quorate/raft";
import { syncDirectory } from "@quorate/storage";
import { writeFoundingRecord, type Agreement } from "../founding/founding-record";
import { createLogBehindState } from "./log-behind-state";

/** A cluster that goes on with the state of one member. The others get it as a snapshot. */
export interface ContinuedCluster {
  readonly cluster: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly memberName: string;
  readonly directoryId: string;
  /** The data directories of the members that agreed on this state. */
  readonly directories: Agreement["directories"];
  readonly configuration: Configuration;
  /** The position of the state. The next leader begins in a later term. */
  readonly at: { readonly term: number; readonly index: number };
  /** The first value of the log's hash chain. */
  readonly seed: number;
}

/** Creates the log and the founding record of a member whose state is in `directory` already. */
export async function continueCluster(directory: string, continued: ContinuedCluster): Promise<void> {
  const { cluster, clusterId, memberName, directoryId, directories, configuration, at, seed } = continued;
  const memberId = continued.memberId as MemberId;
  const identity = { clusterId, clusterName: cluster, memberId, memberName, directoryId };
  await createLogBehindState(directory, { identity, configuration, at, seed });
  writeFoundingRecord(directory, { directoryId, agreement: { clusterId, directories }, hasBegun: true });
  syncDirectory(directory);
}
