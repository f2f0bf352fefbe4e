import { join } from "node:path";
import { syncDirectory } from "@quorate/files";
import { ACTIVE_RECORD, type BootstrapAgreement } from "@quorate/lifecycle";
import { deriveLineageMark } from "@quorate/lineage";
import { AnchorFile, ANCHOR_FILE, LOG_DIRECTORY, writeRecord } from "@quorate/member-directory";
import type { Configuration, LogIndex, Term, MemberId } from "@quorate/raft";
import { SlottedAnchor, type LogIdentity } from "@quorate/storage";
import { RocksLogStorage } from "@quorate/storage-rocksdb";

/** Describes an empty log that continues where an existing state ends. */
export interface LogAfterState {
  readonly identity: LogIdentity;
  readonly configuration: Configuration;
  /** The term and index of the last entry that the state includes. */
  readonly at: { readonly term: number; readonly index: number };
  /** The first value of the log's hash chain. */
  readonly seed: number;
}

/**
 * Creates the log of a member whose state is in `directory` already. The log begins after the state's last
 * entry, as after a snapshot.
 */
export async function createLogAfterState(
  directory: string,
  { identity, configuration, at: lastAppliedEntry, seed }: LogAfterState,
): Promise<void> {
  const { clusterId, memberId } = identity;
  const lastEntry = { term: lastAppliedEntry.term as Term, index: lastAppliedEntry.index as LogIndex };
  await using log = await RocksLogStorage.create(
    { directory: join(directory, LOG_DIRECTORY) },
    { identity, configuration },
  );
  log.append([
    {
      restart: { snapshot: { ...lastEntry, chain: seed, configuration }, keepsEntries: false },
      truncateFrom: undefined,
      entries: [],
      hardState: { term: lastEntry.term, vote: undefined, commit: lastEntry.index },
    },
  ]);
  using anchor = SlottedAnchor.open(new AnchorFile(join(directory, ANCHOR_FILE)));
  const { incarnation } = log.start;
  anchor.write({
    clusterId,
    memberId,
    incarnation,
    term: lastEntry.term,
    vote: undefined,
    last: lastEntry,
    chain: seed,
  });
  log.markAnchored();
}

/**
 * Describes a cluster that continues from the state of one member. The other members receive that state as a
 * snapshot.
 */
export interface ContinuedCluster {
  readonly cluster: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly memberName: string;
  readonly directoryId: string;
  /** The ids of the data directories of the members that agreed to continue from this state. */
  readonly directories: BootstrapAgreement["directories"];
  readonly configuration: Configuration;
  /** The term and index of the last entry that the state includes. The next leader begins in a later term. */
  readonly at: { readonly term: number; readonly index: number };
  /** The first value of the log's hash chain. */
  readonly seed: number;
}

/** Creates the log and the record of a member whose state is in `directory` already. */
export async function continueCluster(directory: string, continuedCluster: ContinuedCluster): Promise<void> {
  const {
    cluster,
    clusterId,
    memberName,
    directoryId,
    directories,
    configuration,
    at: lastAppliedEntry,
    seed,
  } = continuedCluster;
  const memberId = continuedCluster.memberId as MemberId;
  const identity = { clusterId, clusterName: cluster, memberId, memberName, directoryId };
  await createLogAfterState(directory, { identity, configuration, at: lastAppliedEntry, seed });
  // etcd's tools give a restored cluster the same id as before. So the lineage gets a nonce (`mark`), which
  // tells the restored cluster from the original.
  const lineage = { clusterId, mark: deriveLineageMark(directories), ancestors: [] };
  writeRecord(directory, { ...ACTIVE_RECORD, directoryId, agreement: { clusterId, directories }, lineage });
  syncDirectory(directory);
}
