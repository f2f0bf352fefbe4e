/**
 * The conditions of a write to one key or range: an expected revision, and a guard (such as that a lock is
 * still held). A conditional write is sent as a transaction.
 */
import { decodeUtf8 } from "@quorate/base";
import { toBytes, copyIfBytes, type Bytes } from "../values/bytes";
import { KeyConflictError } from "../errors";
import type { CallOptions } from "../calls/pending-call";
import { ORDERED_WRITE, type OrderOptions } from "../calls/write-order";
import type { DeleteResult, OperationResult, PutResult, TransactionResult } from "../values/results";
import { rejectLeaseWithTtl, type ExpiringLeases, type TimeToLiveOptions } from "./expiring-leases";
import { checkGuard, GuardError } from "./guard";
import type { PutOptions } from "./requests";
import { compare, operation, type Condition, type Operation, type TransactionBuilder } from "./transaction";

export interface WriteConditions {
  readonly key: Bytes;
  /** The revision that the key's last change must have. 0: the key must not exist. Default: any. */
  readonly revision?: number | undefined;
  /**
   * A further condition, such as that a lock is still held. Its key must include the namespace prefix, as
   * `absoluteGuard` returns it.
   */
  readonly guard?: Condition | undefined;
  /** The name of the operation, for error messages. */
  readonly verb: "put" | "create" | "update" | "delete";
}

interface TransactionClient {
  txn(): TransactionBuilder<CallOptions, TransactionResult>;
}

/** The maximum number of characters of a key that an error message shows. */
const SHOWN_KEY_CHARACTERS_MAX = 200;

/**
 * Deletes a key or range if the conditions hold.
 *
 * @returns The result of the write, with the header of the whole transaction.
 * @throws {KeyConflictError} The key has another revision. Nothing was changed.
 * @throws {GuardError}
 */
export async function deleteIf(
  conditions: WriteConditions & { readonly write: Operation },
  options: CallOptions,
  client: TransactionClient,
): Promise<DeleteResult> {
  return (await tryConditionalWrite(conditions, options, client)) as DeleteResult;
}

/**
 * Puts a key if the conditions hold.
 *
 * @throws The same errors as {@link deleteIf}.
 */
export async function putIf(
  conditions: WriteConditions,
  callerValue: Bytes,
  options: PutOptions & TimeToLiveOptions & CallOptions & OrderOptions,
  {
    client,
    expiring: expiringLeases,
  }: { readonly client: TransactionClient; readonly expiring: Pick<ExpiringLeases, "write"> },
): Promise<PutResult> {
  const { ttlSeconds, keepTtl, lease, previous, ignoreValue, ignoreLease, ...callOptions } = options;
  if (ttlSeconds !== undefined) rejectLeaseWithTtl(lease);
  const key = copyIfBytes(conditions.key);
  const value = copyIfBytes(callerValue);
  const put = (
    leaseOptions: PutOptions,
    keyMustHaveLease: boolean | undefined,
    attemptOptions: CallOptions = callOptions,
  ) => {
    const write = operation.put(key, value, { previous, ignoreValue, ...leaseOptions });
    return tryConditionalWrite(
      { ...conditions, key, write, hasLease: keyMustHaveLease },
      attemptOptions,
      client,
    ) as Promise<PutResult | undefined>;
  };
  const putWithRequestedLease = (keyMustHaveLease?: false): Promise<PutResult | undefined> =>
    ttlSeconds === undefined
      ? put({ lease, ignoreLease }, keyMustHaveLease)
      : expiringLeases.write(
          { ...callOptions, lease, ttlSeconds },
          ({ lease: sharedLease, ...attemptOptions }) =>
            put({ lease: sharedLease, ignoreLease }, keyMustHaveLease, attemptOptions),
        );
  // This write keeps the key's current lease, by `ignoreLease`. That flag fails for a missing key, so it is
  // set only if the expected revision shows that the key exists.
  if (conditions.revision !== undefined && ttlSeconds === undefined && lease === undefined)
    return (await put({ ignoreLease: conditions.revision > 0 && keepTtl !== false }, undefined))!;
  if (keepTtl !== true) return (await putWithRequestedLease())!;
  // With `keepTtl`, a key that has a lease keeps it, and a key without one gets the requested lease. Try each
  // case in its own transaction, because one transaction with both branches would carry the value twice. Both
  // may fail if another client attaches a lease between them, so repeat until one succeeds.
  options[ORDERED_WRITE]!.mayShareMessage = false;
  for (;;) {
    const result = (await put({ ignoreLease: true }, true)) ?? (await putWithRequestedLease(false));
    if (result !== undefined) return result;
  }
}

/**
 * Sends the write and its conditions as one transaction.
 *
 * @returns The result of the write, or `undefined` if only the condition `hasLease` failed.
 */
async function tryConditionalWrite(
  request: WriteConditions & { readonly write: Operation; readonly hasLease?: boolean | undefined },
  options: CallOptions,
  client: TransactionClient,
): Promise<OperationResult | undefined> {
  const { revision, guard, write, verb, hasLease } = request;
  const key = toBytes(copyIfBytes(request.key), "key");
  const keyConditions = [
    ...(revision === undefined ? [] : [compare.modRevision(key, "=", revision)]),
    ...(hasLease === undefined ? [] : [compare.lease(key, hasLease ? "!=" : "=", 0n)]),
  ];
  const { header, succeeded, results } = await client
    .txn()
    .if(...keyConditions, ...(guard === undefined ? [] : [guard]))
    .then(write)
    // Read the key only if a condition needs it, because a user may be allowed to write a key but not to read
    // it.
    .else(...(keyConditions.length === 0 ? [] : [operation.get(key, { keysOnly: true })]))
    .commit(options);
  const [result] = results;
  if (succeeded) return { ...result!, header };
  const { modRevision: actualRevision = 0, lease = 0n } =
    (result?.kind === "range" && result.keyValues[0]) || {};
  if (actualRevision === (revision ?? actualRevision)) {
    if (hasLease === (lease === 0n)) return undefined;
    if (guard !== undefined) throw new GuardError(guard);
  }
  // Report a failed guard in preference to a conflict: a client that has lost its lock must stop, not read
  // again and retry.
  if (guard !== undefined) await checkGuard(guard, options, client);
  const quotedKey = JSON.stringify(decodeUtf8(key).slice(0, SHOWN_KEY_CHARACTERS_MAX));
  if (verb === "create")
    throw new KeyConflictError(
      "ALREADY_EXISTS",
      `Cannot create ${quotedKey}: the key exists`,
      key,
      actualRevision,
    );
  const keyStateText =
    actualRevision === 0 ? "the key doesn't exist" : `its last change has revision ${actualRevision}`;
  const message = `Cannot ${verb} ${quotedKey}: ${keyStateText}, and not ${revision} as expected. Read it again`;
  throw new KeyConflictError("ABORTED", message, key, actualRevision);
}
