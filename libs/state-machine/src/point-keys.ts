import { isSingleKey, type RequestOp, type TxnRequest } from "@quorate/mvcc";
import type { Command, CommittedEntry } from "./types";

/**
 * The maximum number of keys that are prefetched together, unless a single entry has more. If an apply batch
 * ends early, at most this many keys were loaded needlessly.
 */
const PREFETCH_KEYS_MAX = 1000;

/**
 * The keys that the next entries will look up one by one, so that they can be loaded together. These are the
 * keys of puts and of single-key deletes and compares, in both branches of transactions. A key may occur
 * several times.
 *
 * @returns The keys of the entries from position `from` (included) to `to` (excluded), which is at least one
 *   entry.
 */
export function collectPointKeys(
  entries: readonly CommittedEntry[],
  from: number,
): { readonly keys: readonly Uint8Array[]; readonly to: number } {
  const keys: Uint8Array[] = [];
  const end = Math.min(entries.length, from + PREFETCH_KEYS_MAX);
  for (let index = from; index < end; index += 1) {
    const { length: keyCountBeforeEntry } = keys;
    for (const command of entries[index]!.commands)
      if (isKeyValueOperation(command)) collectOperationKeys(keys, command);
    if (keys.length > PREFETCH_KEYS_MAX && index > from)
      return { keys: keys.slice(0, keyCountBeforeEntry), to: index };
  }
  return { keys, to: end };
}

function isKeyValueOperation(command: Command): command is Extract<Command, RequestOp> {
  return command.kind === "put" || command.kind === "delete-range" || command.kind === "txn";
}

function collectOperationKeys(keys: Uint8Array[], op: RequestOp): void {
  if (op.kind === "txn") collectTxnKeys(keys, op.request);
  else if (op.kind === "put") keys.push(op.request.key);
  else if (op.kind === "delete-range" && isSingleKey(op.request)) keys.push(op.request.key);
}

function collectTxnKeys(keys: Uint8Array[], txn: TxnRequest): void {
  for (const compare of txn.compare) if (isSingleKey(compare)) keys.push(compare.key);
  for (const op of txn.success) collectOperationKeys(keys, op);
  for (const op of txn.failure) collectOperationKeys(keys, op);
}
