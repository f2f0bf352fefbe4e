import { afterPrefix, binaryString, compareBytes, successorOf } from "@quorate/base";
import {
  isSingleKey,
  liveKeyValueBytes,
  rangeContains,
  upperBound,
  type KeyRange,
  type PutRequest,
  type ReadView,
  type Revision,
  type TxnPath,
  type TxnRequest,
} from "@quorate/mvcc";
import type { QuotaAccount, UsageDelta } from "./quota-account";
import { isKubernetesObject } from "./kubernetes-objects";
import type { PrefixTable } from "./prefix-table";
import type { QuotaExceededError } from "./quota";

/** The store as it is before a command runs, for checking the command against quotas. */
export interface CheckedStore {
  readonly view: ReadView;
  readonly compactRevision: Revision;
}

/**
 * Checks a put against the quotas of its prefixes, and returns the error of the longest prefix whose limit it
 * exceeds.
 */
export function checkPutQuota(
  prefixes: PrefixTable<QuotaAccount>,
  store: CheckedStore,
  { key, value, ignoreValue }: PutRequest,
): QuotaExceededError | undefined {
  let prefixEntry = prefixes.longestMatch(key);
  if (prefixEntry === undefined) return undefined;
  const bytesBefore = liveKeyValueBytes(key, store.view.get("latest", key));
  const bytesWritten = ignoreValue ? bytesBefore : key.length + value.length;
  const growth = {
    bytes: bytesWritten - bytesBefore,
    keys: bytesBefore === 0 ? 1 : 0,
    written: bytesWritten,
  };
  for (; prefixEntry !== undefined; prefixEntry = prefixEntry.parent) {
    const refusal = prefixEntry.value.checkLimits(growth, store.compactRevision);
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

/**
 * Checks a transaction against the quotas. For each prefix, the net effect of the whole transaction counts.
 * Deleted keys are read only if the puts alone exceed a limit.
 */
export function checkTxnQuota(
  prefixes: PrefixTable<QuotaAccount>,
  store: CheckedStore,
  txn: TxnRequest,
  takenBranches: TxnPath,
): QuotaExceededError | undefined {
  const { growths: growthByAccount, deletions } = computeUsageDeltas(
    prefixes,
    store.view,
    txn,
    takenBranches,
  );
  for (const [account, growth] of growthByAccount) {
    let refusal = account.checkLimits(growth, store.compactRevision);
    if (refusal === undefined) continue;
    if (growth.keys === 0 && putsOneKubernetesObject(txn, takenBranches))
      refusal = account.checkLimits(growth, store.compactRevision, true);
    if (refusal === undefined) continue;
    for (const bytes of deletedSizes(store.view, account.name, deletions)) {
      growth.bytes -= bytes;
      growth.keys -= 1;
      refusal = account.checkLimits(growth, store.compactRevision);
      if (refusal === undefined) break;
    }
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

/**
 * True if the transaction updates one Kubernetes object. An API server writes with a transaction whose
 * success branch has only the put.
 */
function putsOneKubernetesObject({ success }: TxnRequest, takenBranches: TxnPath): boolean {
  const op = takenBranches[0] === true && success.length === 1 ? success[0] : undefined;
  return op?.kind === "put" && isKubernetesObject(op.request.value);
}

/** A key that a transaction puts, with its bytes in the store and after the transaction. */
interface PutKey {
  readonly key: Uint8Array;
  /** The bytes of the key and its value in the store. */
  readonly before: number;
  /** The bytes after the transaction; 0 if it deletes the key again. */
  after: number;
  /** The bytes of all the transaction's puts of this key. */
  written: number;
}

/**
 * Computes how a transaction changes the usage of each prefix. The result doesn't yet subtract the stored
 * keys in `deletions`.
 */
function computeUsageDeltas(
  prefixes: PrefixTable<QuotaAccount>,
  view: ReadView,
  txn: TxnRequest,
  takenBranches: TxnPath,
): { readonly growths: ReadonlyMap<QuotaAccount, UsageDelta>; readonly deletions: readonly KeyRange[] } {
  const puts = new Map<string, PutKey>();
  const deletions: KeyRange[] = [];
  let branchIndex = 0;
  const visitTakenBranch = ({ success, failure }: TxnRequest): void => {
    for (const op of takenBranches[branchIndex++] === true ? success : failure) {
      if (op.kind === "txn") visitTakenBranch(op.request);
      else if (op.kind === "delete-range") {
        deletions.push(op.request);
        for (const put of puts.values()) if (rangeContains(op.request, put.key)) put.after = 0;
      } else if (op.kind === "put" && prefixes.longestMatch(op.request.key) !== undefined) {
        const { key, value, ignoreValue } = op.request;
        const binaryKey = binaryString(key);
        const bytesBefore = liveKeyValueBytes(key, view.get("latest", key));
        const put = puts.get(binaryKey) ?? { key, before: bytesBefore, after: bytesBefore, written: 0 };
        if (!ignoreValue) put.after = key.length + value.length;
        put.written += put.after;
        puts.set(binaryKey, put);
      }
    }
  };
  visitTakenBranch(txn);

  const growths = new Map<QuotaAccount, UsageDelta>();
  for (const { key, before: storedBytes, after, written } of puts.values()) {
    const bytesBefore = deletions.some((range) => rangeContains(range, key)) ? 0 : storedBytes;
    for (
      let prefixEntry = prefixes.longestMatch(key);
      prefixEntry !== undefined;
      prefixEntry = prefixEntry.parent
    ) {
      const growth = growths.get(prefixEntry.value) ?? { bytes: 0, keys: 0, written: 0 };
      growth.bytes += after - bytesBefore;
      growth.keys += Math.sign(after) - Math.sign(bytesBefore);
      growth.written += written;
      growths.set(prefixEntry.value, growth);
    }
  }
  return { growths, deletions };
}

/**
 * Yields the size of each stored key-value that is under `prefix` and within one of the ranges. The ranges
 * may overlap.
 */
function* deletedSizes(view: ReadView, prefix: Uint8Array, ranges: readonly KeyRange[]): Generator<number> {
  const prefixEnd = afterPrefix(prefix);
  let scannedUpTo = prefix;
  for (const range of ranges.toSorted((a, b) => compareBytes(a.key, b.key))) {
    const from = compareBytes(range.key, scannedUpTo) > 0 ? range.key : scannedUpTo;
    const to = minRangeEnd(isSingleKey(range) ? successorOf(range.key) : upperBound(range), prefixEnd);
    if (to !== undefined && compareBytes(from, to) >= 0) continue;
    using rows = view.scan("latest", from, to);
    for (let row = rows.next(); row !== undefined; row = rows.next())
      yield liveKeyValueBytes(row.key, row.value);
    if (to === undefined) return;
    scannedUpTo = to;
  }
}

/** Returns the lower of two range ends. `undefined` means no upper end. */
function minRangeEnd(a: Uint8Array | undefined, b: Uint8Array | undefined): Uint8Array | undefined {
  return a === undefined || (b !== undefined && compareBytes(b, a) < 0) ? b : a;
}
