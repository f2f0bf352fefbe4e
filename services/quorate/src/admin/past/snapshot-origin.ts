/**
 * The evidence for deciding whether a snapshot is from the running cluster's own past.
 *
 * A snapshot has no cluster id, and a restore would change that id anyway. Its members may all have been
 * replaced, and two clusters with the same peer URLs have the same member ids. So only the data can decide. A
 * Kubernetes cluster is identified by the UID of its namespace `kube-system`. But a clone has that UID too,
 * so a sample of the live keys must also be in the snapshot, with the same values and revisions. Whatever
 * keys are selected, the sample includes the last writes before the snapshot that the cluster still shows,
 * because two clones differ in every write since they diverged.
 *
 * Without a UID, equal keys could come from the same script, so a shared member is needed as well.
 */
import { binaryString, equalBytes, hexId } from "@quorate/base";
import { everyKey, type KeyRange, type KeyValue, type QuorateClient } from "@quorate/client";
import { decodeValue, decodeObject, REGISTRY_PREFIX, textAt } from "@quorate/kubernetes";
import { CALL_TIMEOUT_MS, withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import { isSameVersion, liveSample } from "./backup-pages";
import { currentHeader, isReadable, ignoreErrorCode, type KeySelection } from "./cluster-reads";
import type { Snapshot } from "./snapshot";

export interface OriginEvidence {
  readonly snapshotRevision: number;
  readonly liveRevision: number;
  /**
   * The UID of the namespace `kube-system` in the snapshot. `undefined` if that namespace is missing or
   * encrypted.
   */
  readonly snapshotUid: string | undefined;
  readonly liveUid: string | undefined;
  /**
   * Keys that the cluster had at the snapshot's revision and may have changed since, each with what the
   * snapshot has.
   */
  readonly sample: readonly { readonly live: KeyValue; readonly saved: KeyValue | undefined }[];
  readonly sharesMember: boolean;
}

type Client = Pick<QuorateClient, "get" | "range" | "pages" | "members">;

/** How many of the keys that were written last before the snapshot are compared. */
const NEWEST_KEYS = 50;

/** Returns why the snapshot must not be used, or `undefined` if it is from the cluster's past. */
export function snapshotRejectionReason(evidence: OriginEvidence): string | undefined {
  const { snapshotRevision, liveRevision, snapshotUid, liveUid, sample } = evidence;
  const hasUids = snapshotUid !== undefined && liveUid !== undefined;
  if (hasUids && snapshotUid !== liveUid)
    return `is of another cluster: its namespace kube-system has the UID ${snapshotUid}, and this cluster's has ${liveUid}`;
  const foreignText = "is of another cluster, or of a state that a restore has given up";
  if (snapshotRevision > liveRevision)
    return `${foreignText}: it has revision ${snapshotRevision}, and this cluster only ${liveRevision}`;
  const isUnchanged = ({ live }: OriginEvidence["sample"][number]): boolean =>
    live.modRevision <= snapshotRevision;
  const mismatch = sample.find((pair) =>
    isUnchanged(pair)
      ? !isSameVersion(pair.live, pair.saved)
      : pair.live.createRevision !== pair.saved?.createRevision,
  )?.live;
  if (mismatch !== undefined)
    return `${foreignText}: it lacks ${mismatch.keyText} as this cluster wrote it at revision ${lastKnownWrite(mismatch, snapshotRevision)}`;
  const unchanged = sample.filter(isUnchanged);
  // Encryption is randomized, so no other cluster has written the same bytes.
  const sharesCiphertext = unchanged.some(({ live }) => decodeValue(live.value).format === "encrypted");
  if (hasUids || sharesCiphertext || (evidence.sharesMember && unchanged.length > 0)) return undefined;
  const lacking = unchanged.length > 0 ? "member" : "unchanged key";
  return `may be of another cluster: the two share no ${lacking}, and no namespace kube-system`;
}

/**
 * Checks that a snapshot is from the running cluster's past.
 *
 * @throws {CommandError} The snapshot is of another cluster, or nothing shows that it is of this one.
 */
export async function requireOwnSnapshot(
  snapshot: Snapshot,
  selection: KeySelection,
  client: Client,
  kubernetesPrefix = REGISTRY_PREFIX,
): Promise<void> {
  const { revision: liveRevision } = await currentHeader(selection, client);
  // Keys that have changed since are evidence too, as long as the history has them.
  const isInHistory = await isReadable(snapshot.revision, selection, client);
  const revision = isInHistory ? snapshot.revision : liveRevision;
  const systemKey = `${kubernetesPrefix}namespaces/kube-system`;
  const newestIn = (range: KeyRange): Promise<Uint8Array[]> =>
    newestKeys(snapshot.revision, revision, range, client);
  const newest =
    (await ignoreErrorCode("PERMISSION_DENIED", newestIn(everyKey()))) ?? (await newestIn(selection.range));
  const live = await liveSample(selection.range, client, revision, [systemKey, ...newest]);
  const sampledKeys = new Set(live.map(({ key }) => binaryString(key)));
  const has = (key: Uint8Array): boolean => sampledKeys.has(binaryString(key));
  const saved = [...snapshot.keysAt(snapshot.revision, { range: everyKey(), has })];
  const kubeSystemUid = (keyValues: readonly KeyValue[]): string | undefined => {
    const system = keyValues.find(({ keyText }) => keyText === systemKey);
    return system && textAt(decodeObject(system.value), "metadata", "uid");
  };
  const members = await withRetries((options) => client.members(options));
  const rejectionReason = snapshotRejectionReason({
    snapshotRevision: snapshot.revision,
    liveRevision,
    snapshotUid: kubeSystemUid(saved),
    liveUid: kubeSystemUid(live),
    sample: live
      .filter(({ createRevision }) => createRevision <= snapshot.revision)
      .map((keyValue) => ({ live: keyValue, saved: saved.find(({ key }) => equalBytes(key, keyValue.key)) })),
    sharesMember: members.some(({ id }) => snapshot.memberIds.includes(hexId(id))),
  });
  if (rejectionReason !== undefined)
    throw new CommandError([
      `${snapshot.path} ${rejectionReason}. Nothing was changed.`,
      "Check --endpoints, or give another snapshot. To copy keys from one cluster to another, use quorate import.",
    ]);
}

/**
 * Returns the last revision up to `upTo` at which a key is known to have been written: its last change, or
 * else its creation.
 */
function lastKnownWrite({ createRevision, modRevision }: KeyValue, upTo: number): number {
  return modRevision <= upTo ? modRevision : createRevision;
}

/** Returns the keys of the range at `revision` that show the newest writes up to `upTo`. */
async function newestKeys(
  upTo: number,
  revision: number,
  range: KeyRange,
  client: Client,
): Promise<Uint8Array[]> {
  let newest: KeyValue[] = [];
  for await (const page of client.pages(range, { revision, keysOnly: true, timeoutMs: CALL_TIMEOUT_MS }))
    newest = [...newest, ...page.keyValues.filter(({ createRevision }) => createRevision <= upTo)]
      .sort((a, b) => lastKnownWrite(b, upTo) - lastKnownWrite(a, upTo))
      .slice(0, NEWEST_KEYS);
  return newest.map(({ key }) => key);
}
