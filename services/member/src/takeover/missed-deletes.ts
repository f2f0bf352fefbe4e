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
 * Finds deletes that a copy has missed. A compaction in etcd leaves no trace of a deleted key. So a key of
 * the copy was deleted if etcd no longer has the row of its version, and no later change of it was copied.
 * The log only tells which keys are worth checking. Nothing depends on the results of its requests.
 */

type Copy = Pick<StateLoader<unknown>, "versionsOf" | "versionsIn" | "leaseKeys">;
type RequestOp = ReturnType<typeof decodeTxnRequest>["success"][number];

interface Version {
  readonly key: Uint8Array;
  readonly modRevision: number;
}

const STEP_KEYS = 1000;

/** The current versions of all keys that the entries may have deleted. A key may come several times. */
export function* possiblyDeletedVersions(
  entries: Iterable<EntryWithRequest>,
  copy: Copy,
): Generator<Version> {
  const ranges = new Set<string>();
  let keys: Uint8Array[] = [];
  const lookUp = (): Version[] => copy.versionsOf(keys).filter((version) => version !== undefined);
  for (const { data } of entries) {
    const request = decodeLoggedRequest(data);
    if (request.kind === "lease-revoke")
      for (const key of copy.leaseKeys(decodeLeaseRevokeRequest(request.data).id)) keys.push(key);
    for (const op of operationsOf(request)) {
      // The copy may not know that the key has got a lease, which has ended since.
      if (op.kind === "put" && op.request.lease !== 0n) keys.push(copyBytes(op.request.key));
      if (op.kind !== "delete-range") continue;
      const { key, rangeEnd } = op.request;
      if (rangeEnd === undefined || rangeEnd.length === 0) {
        keys.push(copyBytes(key));
        continue;
      }
      const name = JSON.stringify([binaryString(key), binaryString(rangeEnd)]);
      if (ranges.has(name)) continue;
      ranges.add(name);
      yield* copy.versionsIn(key, rangeEnd.length === 1 && rangeEnd[0] === 0 ? undefined : rangeEnd);
    }
    if (keys.length < STEP_KEYS) continue;
    yield* lookUp();
    keys = [];
  }
  yield* lookUp();
}

function operationsOf(request: ReturnType<typeof decodeLoggedRequest>): readonly RequestOp[] {
  switch (request.kind) {
    case "put":
      return [{ kind: "put", request: decodePutRequest(request.data) }];
    case "delete-range":
      return [{ kind: "delete-range", request: decodeDeleteRangeRequest(request.data) }];
    case "txn":
      return flattened({ kind: "txn", request: decodeTxnRequest(request.data) });
    default:
      return [];
  }
}

function flattened(op: RequestOp): RequestOp[] {
  return op.kind === "txn" ? [...op.request.success, ...op.request.failure].flatMap(flattened) : [op];
}

export interface DeletedKeys {
  readonly keys: readonly Uint8Array[];
  /** What was read of etcd's database. */
  readonly bytes: number;
  /** From here on, no revision has the versions of these keys. */
  readonly compactRevision: number;
}

/** Finds the versions before the revision `before` that etcd has no more, in steps. */
export function* deletedKeys(
  versions: Iterable<Version>,
  before: number,
  database: EtcdDatabase,
): Generator<DeletedKeys> {
  let batch: Version[] = [];
  let count = 0;
  for (const { key, modRevision } of versions) {
    if (modRevision < before) batch.push({ key, modRevision });
    count += 1;
    if (count % STEP_KEYS !== 0) continue;
    yield findMissingVersions(batch, database);
    batch = [];
  }
  yield findMissingVersions(batch, database);
}

function findMissingVersions(versions: readonly Version[], database: EtcdDatabase): DeletedKeys {
  const keys: Uint8Array[] = [];
  let bytes = 0;
  for (const [main, ofRevision] of Map.groupBy(versions, ({ modRevision }) => modRevision)) {
    const missing = new Map(ofRevision.map(({ key }) => [binaryString(key), key]));
    let sub = 0;
    database.read(({ history }) => {
      for (const change of history.changes(main, sub)) {
        if (change.main > main) return;
        bytes += change.row.value.length;
        sub = change.sub + 1;
        missing.delete(binaryString(change.stored.key));
        if (missing.size === 0) return;
      }
    });
    for (const key of missing.values()) keys.push(key);
  }
  return { keys, bytes, compactRevision: database.read(({ compactRevision }) => compactRevision) };
}
