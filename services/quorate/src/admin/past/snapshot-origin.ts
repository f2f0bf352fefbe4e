/**
 * The evidence for deciding whether an etcd snapshot is an earlier state of the running cluster.
 *
 * Ids can't decide this. A snapshot has no cluster id, and a restore would change that id anyway. All members
 * may have been replaced since the snapshot. And two clusters with the same peer URLs have the same member
 * ids.
 *
 * So the data decide. A Kubernetes cluster is identified by the UID of its namespace `kube-system`. A clone
 * has the same UID, so the snapshot must also contain a sample of the live keys, with the same values and
 * revisions. The sample always includes the newest writes before the snapshot that the cluster still has,
 * because two clones differ in every write since they diverged.
 *
 * Without a UID, equal keys are weak evidence: the same script may have written them to two clusters. The
 * snapshot and the cluster must then also have a member in common.
 */
import { binaryString, equalBytes, hexId } from "@quorate/base";
import { everyKey, type KeyRange, type KeyValue, type QuorateClient } from "@quorate/client";
import { decodeValue, decodeObject, REGISTRY_PREFIX, textAt } from "@quorate/kubernetes";
import { CALL_TIMEOUT_MS, withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import { isSameVersion, sampleLiveKeys } from "./backup-pages";
import { currentHeader, isRevisionReadable, ignoreErrorCode, type KeySelection } from "./cluster-reads";
import type { Snapshot } from "./snapshot";

export interface OriginEvidence {
  readonly snapshotRevision: number;
  readonly liveRevision: number;
  /**
   * The UID of the namespace `kube-system` in the snapshot. `undefined` if that namespace is missing or
   * encrypted.
   */
  readonly snapshotUid: string | undefined;
  /** The UID of the namespace `kube-system` in the running cluster. */
  readonly liveUid: string | undefined;
  /**
   * A sample of keys that existed in the cluster at the snapshot's revision, and may have changed since. Each
   * pair has the cluster's version of the key and the snapshot's version.
   */
  readonly sample: readonly { readonly live: KeyValue; readonly saved: KeyValue | undefined }[];
  /** True if a current member of the cluster is also listed in the snapshot. */
  readonly sharesMember: boolean;
}

type Client = Pick<QuorateClient, "get" | "range" | "pages" | "members">;

/**
 * How many keys are sampled from the last writes before the snapshot, for comparing the snapshot with the
 * cluster.
 */
const NEWEST_KEYS_SAMPLE_SIZE = 50;

/**
 * Returns why the snapshot must not be used, or `undefined` if the snapshot is an earlier state of the
 * running cluster.
 */
export function snapshotRejectionReason(evidence: OriginEvidence): string | undefined {
  const { snapshotRevision, liveRevision, snapshotUid, liveUid, sample } = evidence;
  const hasUids = snapshotUid !== undefined && liveUid !== undefined;
  if (hasUids && snapshotUid !== liveUid)
    return `is of another cluster: its namespace kube-system has the UID ${snapshotUid}, and this cluster's has ${liveUid}`;
  const otherClusterReason = "is of another cluster, or of a state that a restore has given up";
  if (snapshotRevision > liveRevision)
    return `${otherClusterReason}: it has revision ${snapshotRevision}, and this cluster only ${liveRevision}`;
  const isUnchangedSinceSnapshot = ({ live }: OriginEvidence["sample"][number]): boolean =>
    live.modRevision <= snapshotRevision;
  const mismatchedKey = sample.find((pair) =>
    isUnchangedSinceSnapshot(pair)
      ? !isSameVersion(pair.live, pair.saved)
      : pair.live.createRevision !== pair.saved?.createRevision,
  )?.live;
  if (mismatchedKey !== undefined)
    return `${otherClusterReason}: it lacks ${mismatchedKey.keyText} as this cluster wrote it at revision ${lastKnownWriteRevision(mismatchedKey, snapshotRevision)}`;
  const unchangedPairs = sample.filter(isUnchangedSinceSnapshot);
  // An equal encrypted value proves the origin: Kubernetes' encryption is randomized, so no other cluster has
  // written the same bytes.
  const sharesCiphertext = unchangedPairs.some(({ live }) => decodeValue(live.value).format === "encrypted");
  if (hasUids || sharesCiphertext || (evidence.sharesMember && unchangedPairs.length > 0)) return undefined;
  const missingEvidence = unchangedPairs.length > 0 ? "member" : "unchanged key";
  return `may be of another cluster: the two share no ${missingEvidence}, and no namespace kube-system`;
}

/**
 * Checks that a snapshot is an earlier state of the running cluster.
 *
 * @throws {CommandError} The snapshot is from another cluster, or nothing shows that it is from this cluster.
 */
export async function requireOwnSnapshot(
  snapshot: Snapshot,
  selection: KeySelection,
  client: Client,
  kubernetesPrefix = REGISTRY_PREFIX,
): Promise<void> {
  const { revision: liveRevision } = await currentHeader(selection, client);
  // If the snapshot's revision isn't compacted, sample the cluster at that revision. Then keys that have
  // changed since can be compared too.
  const isSnapshotRevisionReadable = await isRevisionReadable(snapshot.revision, selection, client);
  const sampleRevision = isSnapshotRevisionReadable ? snapshot.revision : liveRevision;
  const kubeSystemKey = `${kubernetesPrefix}namespaces/kube-system`;
  const findNewestKeysIn = (range: KeyRange): Promise<Uint8Array[]> =>
    newestKeys(snapshot.revision, sampleRevision, range, client);
  const lastWrittenKeys =
    (await ignoreErrorCode("PERMISSION_DENIED", findNewestKeysIn(everyKey()))) ??
    (await findNewestKeysIn(selection.range));
  const liveKeyValues = await sampleLiveKeys(selection.range, client, sampleRevision, [
    kubeSystemKey,
    ...lastWrittenKeys,
  ]);
  const sampledKeys = new Set(liveKeyValues.map(({ key }) => binaryString(key)));
  const isSampled = (key: Uint8Array): boolean => sampledKeys.has(binaryString(key));
  const snapshotKeyValues = [...snapshot.keysAt(snapshot.revision, { range: everyKey(), has: isSampled })];
  const findKubeSystemUid = (keyValues: readonly KeyValue[]): string | undefined => {
    const kubeSystem = keyValues.find(({ keyText }) => keyText === kubeSystemKey);
    return kubeSystem && textAt(decodeObject(kubeSystem.value), "metadata", "uid");
  };
  const members = await withRetries((options) => client.members(options));
  const rejectionReason = snapshotRejectionReason({
    snapshotRevision: snapshot.revision,
    liveRevision,
    snapshotUid: findKubeSystemUid(snapshotKeyValues),
    liveUid: findKubeSystemUid(liveKeyValues),
    sample: liveKeyValues
      .filter(({ createRevision }) => createRevision <= snapshot.revision)
      .map((keyValue) => ({
        live: keyValue,
        saved: snapshotKeyValues.find(({ key }) => equalBytes(key, keyValue.key)),
      })),
    sharesMember: members.some(({ id }) => snapshot.memberIds.includes(hexId(id))),
  });
  if (rejectionReason !== undefined)
    throw new CommandError([
      `${snapshot.path} ${rejectionReason}. Nothing was changed.`,
      "Check --endpoints, or give another snapshot. To copy keys from one cluster to another, use quorate import.",
    ]);
}

/**
 * Returns the last revision at or before `maxRevision` at which the key is known to have been written. That
 * is its mod revision, or else its create revision.
 */
function lastKnownWriteRevision({ createRevision, modRevision }: KeyValue, maxRevision: number): number {
  return modRevision <= maxRevision ? modRevision : createRevision;
}

/**
 * Returns the keys of the range that were written last, counting only writes at or before `maxRevision`. The
 * range is read at `readRevision`.
 */
async function newestKeys(
  maxRevision: number,
  readRevision: number,
  range: KeyRange,
  client: Client,
): Promise<Uint8Array[]> {
  let newestKeyValues: KeyValue[] = [];
  for await (const page of client.pages(range, {
    revision: readRevision,
    keysOnly: true,
    timeoutMs: CALL_TIMEOUT_MS,
  }))
    newestKeyValues = [
      ...newestKeyValues,
      ...page.keyValues.filter(({ createRevision }) => createRevision <= maxRevision),
    ]
      .sort((a, b) => lastKnownWriteRevision(b, maxRevision) - lastKnownWriteRevision(a, maxRevision))
      .slice(0, NEWEST_KEYS_SAMPLE_SIZE);
  return newestKeyValues.map(({ key }) => key);
}
