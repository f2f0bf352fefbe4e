import { binaryString, copyBytes } from "@quorate/base";
import { decodeLoggedRequest } from "@quorate/etcd-data";
import type { StateLoader } from "@quorate/state-machine";
import {
  decodeDeleteRangeRequest,
  decodeLeaseRevokeRequest,
  decodePutRequest,
  decodeTxnRequest,
} from "@quorate/wire";
import type { EtcdDatabase } from "./etcd-store";
import type { EntryWithRequest } from "./logged-commands";

/**
 * Finds the deletes that were missed while copying etcd's history.
 *
 * A compaction in etcd leaves no trace of a deleted key. So a copied key counts as deleted if two things
 * hold: etcd no longer has the copied version of the key, and the copy has no later change of the key. etcd's
 * log is used only to narrow down which keys to check. It doesn't matter whether the logged requests
 * succeeded.
 */

type CopiedKeys = Pick<StateLoader<unknown>, "versionsOf" | "versionsIn" | "leaseKeys">;
type RequestOp = ReturnType<typeof decodeTxnRequest>["success"][number];

interface KeyVersion {
  readonly key: Uint8Array;
  readonly modRevision: number;
}

const KEYS_PER_STEP = 1000;

/**
 * Yields the copied version of each key that the given log entries may have deleted. A key may be yielded
 * several times.
 */
export function* possiblyDeletedVersions(
  entries: Iterable<EntryWithRequest>,
  copy: CopiedKeys,
): Generator<KeyVersion> {
  const visitedRanges = new Set<string>();
  let candidateKeys: Uint8Array[] = [];
  const lookUpVersions = (): KeyVersion[] =>
    copy.versionsOf(candidateKeys).filter((version) => version !== undefined);
  for (const { data } of entries) {
    const request = decodeLoggedRequest(data);
    if (request.kind === "lease-revoke")
      for (const key of copy.leaseKeys(decodeLeaseRevokeRequest(request.data).id)) candidateKeys.push(key);
    for (const op of operationsOf(request)) {
      // A key that was put with a lease must be checked too. If the copy has missed this put, it doesn't know
      // that revoking the lease deletes the key.
      if (op.kind === "put" && op.request.lease !== 0n) candidateKeys.push(copyBytes(op.request.key));
      if (op.kind !== "delete-range") continue;
      const { key, rangeEnd } = op.request;
      if (rangeEnd === undefined || rangeEnd.length === 0) {
        candidateKeys.push(copyBytes(key));
        continue;
      }
      const rangeId = JSON.stringify([binaryString(key), binaryString(rangeEnd)]);
      if (visitedRanges.has(rangeId)) continue;
      visitedRanges.add(rangeId);
      yield* copy.versionsIn(key, rangeEnd.length === 1 && rangeEnd[0] === 0 ? undefined : rangeEnd);
    }
    if (candidateKeys.length < KEYS_PER_STEP) continue;
    yield* lookUpVersions();
    candidateKeys = [];
  }
  yield* lookUpVersions();
}

function operationsOf(request: ReturnType<typeof decodeLoggedRequest>): readonly RequestOp[] {
  switch (request.kind) {
    case "put":
      return [{ kind: "put", request: decodePutRequest(request.data) }];
    case "delete-range":
      return [{ kind: "delete-range", request: decodeDeleteRangeRequest(request.data) }];
    case "txn":
      return flattenOperations({ kind: "txn", request: decodeTxnRequest(request.data) });
    default:
      return [];
  }
}

function flattenOperations(op: RequestOp): RequestOp[] {
  return op.kind === "txn" ? [...op.request.success, ...op.request.failure].flatMap(flattenOperations) : [op];
}

export interface DeletedKeys {
  readonly keys: readonly Uint8Array[];
  /** The number of bytes that were read from etcd's database to find these keys. */
  readonly bytes: number;
  /**
   * etcd's compact revision when the keys were found. At this revision and later, the copied versions of
   * these keys no longer exist.
   */
  readonly compactRevision: number;
}

/**
 * Finds the keys whose copied version is no longer in etcd's database, and yields them in batches. Only
 * versions older than the revision `beforeRevision` are checked.
 */
export function* deletedKeys(
  versions: Iterable<KeyVersion>,
  beforeRevision: number,
  database: EtcdDatabase,
): Generator<DeletedKeys> {
  let batch: KeyVersion[] = [];
  let visitedCount = 0;
  for (const { key, modRevision } of versions) {
    if (modRevision < beforeRevision) batch.push({ key, modRevision });
    visitedCount += 1;
    if (visitedCount % KEYS_PER_STEP !== 0) continue;
    yield findMissingVersions(batch, database);
    batch = [];
  }
  yield findMissingVersions(batch, database);
}

function findMissingVersions(versions: readonly KeyVersion[], database: EtcdDatabase): DeletedKeys {
  const missingKeys: Uint8Array[] = [];
  let bytesRead = 0;
  for (const [mainRevision, versionsOfRevision] of Map.groupBy(versions, ({ modRevision }) => modRevision)) {
    const unseenKeys = new Map(versionsOfRevision.map(({ key }) => [binaryString(key), key]));
    let nextSubRevision = 0;
    database.read(({ history }) => {
      for (const change of history.changes(mainRevision, nextSubRevision)) {
        if (change.main > mainRevision) return;
        bytesRead += change.row.value.length;
        nextSubRevision = change.sub + 1;
        unseenKeys.delete(binaryString(change.stored.key));
        if (unseenKeys.size === 0) return;
      }
    });
    for (const key of unseenKeys.values()) missingKeys.push(key);
  }
  return {
    keys: missingKeys,
    bytes: bytesRead,
    compactRevision: database.read(({ compactRevision }) => compactRevision),
  };
}
