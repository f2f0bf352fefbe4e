import { textOf } from "@quorate/base";
import { bytesOf, copyIfBytes, type Bytes } from "../values/bytes";
import { KeyConflictError } from "../errors";
import type { CallOptions } from "../calls/pending-call";
import type { OperationResult, TransactionResult } from "../values/results";
import { compare, operation, type Operation, type TransactionBuilder } from "./transaction";

export interface ConditionalWrite {
  readonly key: Bytes;
  /** The revision that the key's last change must have. 0: the key must not exist. */
  readonly revision: number;
  readonly write: Operation;
  /** For errors: "create", "update" or "delete". */
  readonly verb: "create" | "update" | "delete";
}

/** Characters of a key that an error shows. */
const SHOWN_CHARACTERS = 200;

/**
 * Writes a key if its last change has the expected revision.
 *
 * @returns The result of the write, with the header of the whole transaction.
 * @throws {KeyConflictError} The key isn't as expected. Nothing was changed.
 */
export async function writeIf<Kind extends OperationResult["kind"]>(
  { key, revision, write, verb }: ConditionalWrite,
  kind: Kind,
  options: CallOptions,
  client: { txn(): TransactionBuilder<CallOptions, TransactionResult> },
): Promise<Extract<OperationResult, { readonly kind: Kind }>> {
  const bytes = bytesOf(copyIfBytes(key), "key");
  const { header, succeeded, results } = await client
    .txn()
    .if(compare.modRevision(bytes, "=", revision))
    .then(write)
    .else(operation.get(key, { keysOnly: true }))
    .commit(options);
  const [result] = results;
  if (succeeded) return { ...(result as Extract<OperationResult, { readonly kind: Kind }>), header };
  const found = result?.kind === "range" ? (result.keyValues[0]?.modRevision ?? 0) : 0;
  const name = JSON.stringify(textOf(bytes).slice(0, SHOWN_CHARACTERS));
  if (verb === "create")
    throw new KeyConflictError("ALREADY_EXISTS", `Cannot create ${name}: the key exists`, bytes, found);
  const state = found === 0 ? "the key doesn't exist" : `its last change has revision ${found}`;
  const message = `Cannot ${verb} ${name}: ${state}, and not ${revision} as expected. Read it again`;
  throw new KeyConflictError("ABORTED", message, bytes, found);
}
