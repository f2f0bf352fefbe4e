import { isSingleKey, type RequestOp, type TxnRequest } from "@quorate/mvcc";
import type { Command, CommittedEntry } from "./types";

/**
 * How many keys are prefetched together, unless one entry has more. A batch that ends early has loaded at
 * most this many in vain.
 */
const KEYS_MAX = 1000;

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
  const end = Math.min(entries.length, from + KEYS_MAX);
  for (let index = from; index < end; index += 1) {
    const { length } = keys;
    for (const command of entries[index]!.commands) if (isOperation(command)) addOperation(keys, command);
    if (keys.length > KEYS_MAX && index > from) return { keys: keys.slice(0, length), to: index };
  }
  return { keys, to: end };
}

function isOperation(command: Command): command is Extract<Command, RequestOp> {
  return command.kind === "put" || command.kind === "delete-range" || command.kind === "txn";
}

function addOperation(keys: Uint8Array[], op: RequestOp): void {
  if (op.kind === "txn") addTxn(keys, op.request);
  else if (op.kind === "put") keys.push(op.request.key);
  else if (op.kind === "delete-range" && isSingleKey(op.request)) keys.push(op.request.key);
}

function addTxn(keys: Uint8Array[], txn: TxnRequest): void {
  for (const compare of txn.compare) if (isSingleKey(compare)) keys.push(compare.key);
  for (const op of txn.success) addOperation(keys, op);
  for (const op of txn.failure) addOperation(keys, op);
}
