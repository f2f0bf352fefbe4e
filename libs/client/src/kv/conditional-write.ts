/** The writes of one key or range that depend on a revision, a guard or the key's lease. Each is a transaction. */
import { textOf } from "@quorate/base";
import { bytesOf, copyIfBytes, type Bytes } from "../values/bytes";
import { KeyConflictError } from "../errors";
import type { CallOptions } from "../calls/pending-call";
import { WRITE_PLACE, type OrderOptions } from "../calls/write-order";
import type { DeleteResult, OperationResult, PutResult, TransactionResult } from "../values/results";
import { refuseLeaseBesideTtl, type ExpiringLeases, type TimeToLiveOptions } from "./expiring-leases";
import { checkGuard, GuardError } from "./guard";
import type { PutOptions } from "./requests";
import { compare, operation, type Condition, type Operation, type TransactionBuilder } from "./transaction";

export interface WriteConditions {
  readonly key: Bytes;
  /** The revision that the key's last change must have. 0: the key must not exist. Default: any. */
  readonly revision?: number | undefined;
  /** From `absoluteGuard`. */
  readonly guard?: Condition | undefined;
  /** For errors. */
  readonly verb: "put" | "create" | "update" | "delete";
}

interface Client {
  txn(): TransactionBuilder<CallOptions, TransactionResult>;
}

/** Characters of a key that an error shows. */
const SHOWN_CHARACTERS = 200;

/**
 * @returns The result of the write, with the header of the whole transaction.
 * @throws {KeyConflictError} The key has another revision. Nothing was changed.
 * @throws {GuardError}
 */
export async function deleteIf(
  wanted: WriteConditions & { readonly write: Operation },
  options: CallOptions,
  client: Client,
): Promise<DeleteResult> {
  return (await attempt(wanted, options, client)) as DeleteResult;
}

/** @throws As {@link deleteIf} does. */
export async function putIf(
  given: WriteConditions,
  givenValue: Bytes,
  options: PutOptions & TimeToLiveOptions & CallOptions & OrderOptions,
  { client, expiring }: { readonly client: Client; readonly expiring: Pick<ExpiringLeases, "write"> },
): Promise<PutResult> {
  const { ttlSeconds, keepTtl, lease, previous, ignoreValue, ignoreLease, ...callOptions } = options;
  if (ttlSeconds !== undefined) refuseLeaseBesideTtl(lease);
  const key = copyIfBytes(given.key);
  const value = copyIfBytes(givenValue);
  const put = (leasing: PutOptions, hasLease: boolean | undefined, call: CallOptions = callOptions) => {
    const write = operation.put(key, value, { previous, ignoreValue, ...leasing });
    return attempt({ ...given, key, write, hasLease }, call, client) as Promise<PutResult | undefined>;
  };
  const putAnew = (hasLease?: false): Promise<PutResult | undefined> =>
    ttlSeconds === undefined
      ? put({ lease, ignoreLease }, hasLease)
      : expiring.write({ ...callOptions, lease, ttlSeconds }, ({ lease: shared, ...call }) =>
          put({ lease: shared, ignoreLease }, hasLease, call),
        );
  // The condition shows whether the key exists, and a key without a lease keeps having none.
  if (given.revision !== undefined && ttlSeconds === undefined && lease === undefined)
    return (await put({ ignoreLease: given.revision > 0 && keepTtl !== false }, undefined))!;
  if (keepTtl !== true) return (await putAnew())!;
  // One transaction with both branches would have the value twice. Between the two, another client may give the key a lease.
  options[WRITE_PLACE]!.mayShareMessage = false;
  for (;;) {
    const result = (await put({ ignoreLease: true }, true)) ?? (await putAnew(false));
    if (result !== undefined) return result;
  }
}

/** @returns `undefined` if only `hasLease` was wrong. */
async function attempt(
  wanted: WriteConditions & { readonly write: Operation; readonly hasLease?: boolean | undefined },
  options: CallOptions,
  client: Client,
): Promise<OperationResult | undefined> {
  const { revision, guard, write, verb, hasLease } = wanted;
  const key = bytesOf(copyIfBytes(wanted.key), "key");
  const ofKey = [
    ...(revision === undefined ? [] : [compare.modRevision(key, "=", revision)]),
    ...(hasLease === undefined ? [] : [compare.lease(key, hasLease ? "!=" : "=", 0n)]),
  ];
  const { header, succeeded, results } = await client
    .txn()
    .if(...ofKey, ...(guard === undefined ? [] : [guard]))
    .then(write)
    // A user may be allowed to write a key, and not to read it.
    .else(...(ofKey.length === 0 ? [] : [operation.get(key, { keysOnly: true })]))
    .commit(options);
  const [result] = results;
  if (succeeded) return { ...result!, header };
  const { modRevision: found = 0, lease = 0n } = (result?.kind === "range" && result.keyValues[0]) || {};
  if (found === (revision ?? found)) {
    if (hasLease === (lease === 0n)) return undefined;
    if (guard !== undefined) throw new GuardError(guard);
  }
  // A former holder must stop, and not read again.
  if (guard !== undefined) await checkGuard(guard, options, client);
  const name = JSON.stringify(textOf(key).slice(0, SHOWN_CHARACTERS));
  if (verb === "create")
    throw new KeyConflictError("ALREADY_EXISTS", `Cannot create ${name}: the key exists`, key, found);
  const state = found === 0 ? "the key doesn't exist" : `its last change has revision ${found}`;
  const message = `Cannot ${verb} ${name}: ${state}, and not ${revision} as expected. Read it again`;
  throw new KeyConflictError("ABORTED", message, key, found);
}
