import { afterPrefix, binaryString, compareBytes, successorOf } from "@quorate/base";
import {
  isSingleKey,
  liveBytesOf,
  rangeContains,
  upperEndOf,
  type KeyRange,
  type PutRequest,
  type ReadView,
  type Revision,
  type TxnPath,
  type TxnRequest,
} from "@quorate/mvcc";
import type { Account, Growth } from "./account";
import { isKubernetesObject } from "./kubernetes-objects";
import type { PrefixTable } from "./prefix-table";
import type { QuotaExceededError } from "./quota";

/** The state before a command. */
export interface CheckedStore {
  readonly view: ReadView;
  readonly compactRevision: Revision;
}

/** Returns the refusal of the innermost prefix that has no room for the put. */
export function refusalOfPut(
  prefixes: PrefixTable<Account>,
  store: CheckedStore,
  { key, value, ignoreValue }: PutRequest,
): QuotaExceededError | undefined {
  let entry = prefixes.innermost(key);
  if (entry === undefined) return undefined;
  const before = liveBytesOf(key, store.view.get("latest", key));
  const written = ignoreValue ? before : key.length + value.length;
  const growth = { bytes: written - before, keys: before === 0 ? 1 : 0, written };
  for (; entry !== undefined; entry = entry.outer) {
    const refusal = entry.value.refusalOf(growth, store.compactRevision);
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

/** Each prefix judges the sum of what the transaction does to it. Deleted keys are read only if the puts alone don't fit. */
export function refusalOfTxn(
  prefixes: PrefixTable<Account>,
  store: CheckedStore,
  txn: TxnRequest,
  path: TxnPath,
): QuotaExceededError | undefined {
  const { growths, deletions } = effectsOf(prefixes, store.view, txn, path);
  for (const [account, growth] of growths) {
    let refusal = account.refusalOf(growth, store.compactRevision);
    if (refusal === undefined) continue;
    if (growth.keys === 0 && putsOneObject(txn, path))
      refusal = account.refusalOf(growth, store.compactRevision, true);
    if (refusal === undefined) continue;
    for (const bytes of deletedSizes(store.view, account.name, deletions)) {
      growth.bytes -= bytes;
      growth.keys -= 1;
      refusal = account.refusalOf(growth, store.compactRevision);
      if (refusal === undefined) break;
    }
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

/** An API server writes with a transaction that has nothing but the put if its condition holds. */
function putsOneObject({ success }: TxnRequest, path: TxnPath): boolean {
  const op = path[0] === true && success.length === 1 ? success[0] : undefined;
  return op?.kind === "put" && isKubernetesObject(op.request.value);
}

/** A key that a transaction puts, with its bytes in the store and after the transaction. */
interface PutKey {
  readonly key: Uint8Array;
  readonly before: number;
  after: number;
  written: number;
}

/** The growths leave out the stored keys in `deletions`. */
function effectsOf(
  prefixes: PrefixTable<Account>,
  view: ReadView,
  txn: TxnRequest,
  path: TxnPath,
): { readonly growths: ReadonlyMap<Account, Growth>; readonly deletions: readonly KeyRange[] } {
  const puts = new Map<string, PutKey>();
  const deletions: KeyRange[] = [];
  let step = 0;
  const follow = ({ success, failure }: TxnRequest): void => {
    for (const op of path[step++] === true ? success : failure) {
      if (op.kind === "txn") follow(op.request);
      else if (op.kind === "delete-range") {
        deletions.push(op.request);
        for (const put of puts.values()) if (rangeContains(op.request, put.key)) put.after = 0;
      } else if (op.kind === "put" && prefixes.innermost(op.request.key) !== undefined) {
        const { key, value, ignoreValue } = op.request;
        const name = binaryString(key);
        const before = liveBytesOf(key, view.get("latest", key));
        const put = puts.get(name) ?? { key, before, after: before, written: 0 };
        if (!ignoreValue) put.after = key.length + value.length;
        put.written += put.after;
        puts.set(name, put);
      }
    }
  };
  follow(txn);

  const growths = new Map<Account, Growth>();
  for (const { key, before: stored, after, written } of puts.values()) {
    const before = deletions.some((range) => rangeContains(range, key)) ? 0 : stored;
    for (let entry = prefixes.innermost(key); entry !== undefined; entry = entry.outer) {
      const growth = growths.get(entry.value) ?? { bytes: 0, keys: 0, written: 0 };
      growth.bytes += after - before;
      growth.keys += Math.sign(after) - Math.sign(before);
      growth.written += written;
      growths.set(entry.value, growth);
    }
  }
  return { growths, deletions };
}

/** The bytes of each key of the prefix that is in one of the ranges. The ranges may overlap. */
function* deletedSizes(view: ReadView, prefix: Uint8Array, ranges: readonly KeyRange[]): Generator<number> {
  const end = afterPrefix(prefix);
  let done = prefix;
  for (const range of ranges.toSorted((one, other) => compareBytes(one.key, other.key))) {
    const from = compareBytes(range.key, done) > 0 ? range.key : done;
    const to = earlierOf(isSingleKey(range) ? successorOf(range.key) : upperEndOf(range), end);
    if (to !== undefined && compareBytes(from, to) >= 0) continue;
    using rows = view.scan("latest", from, to);
    for (let row = rows.next(); row !== undefined; row = rows.next()) yield liveBytesOf(row.key, row.value);
    if (to === undefined) return;
    done = to;
  }
}

/** `undefined`: no upper end. */
function earlierOf(one: Uint8Array | undefined, other: Uint8Array | undefined): Uint8Array | undefined {
  return one === undefined || (other !== undefined && compareBytes(other, one) < 0) ? other : one;
}
