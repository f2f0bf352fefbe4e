import { equalBytes } from "@quorate/base";
import {
  AccessError,
  everyKey,
  operation,
  QuorateError,
  QuotaError,
  type KeyValue,
  type QuorateClient,
  type Operation,
  type OperationResult,
} from "@quorate/client";
import { MESSAGE_OVERHEAD_BYTES } from "@quorate/grpc";
import { CommandError } from "../../terminal/command-error";
import { formatLeaseId } from "../../output/lease-output";
import type { CurrentKey, ImportedLease } from "./import-source";
import { withRetries } from "../../connection/retries";

/** How many characters of a key an error message shows. */
const SHOWN_KEY_CHARACTERS_MAX = 200;

/**
 * The cluster that an import writes to. Every request is safe to retry, because no other client is expected
 * to write the imported keys.
 */
export class ImportTarget {
  constructor(private readonly client: QuorateClient) {}

  /**
   * Counts the keys before the import. The request isn't retried, so that the user learns at once if the
   * cluster can't be reached.
   */
  async initialKeyCount(): Promise<number> {
    return (await this.client.range(everyKey(), { countOnly: true })).count;
  }

  async keyCount(): Promise<number> {
    return (await withRetries((options) => this.client.range(everyKey(), { ...options, countOnly: true })))
      .count;
  }

  /**
   * Checks that the cluster accepts the largest put and the longest key, without writing either. Only the
   * cluster knows its limits. So each put is sent in the `else` branch of a transaction without conditions:
   * the cluster checks that branch, but never runs it.
   *
   * @throws {CommandError} The cluster rejects one of the two puts.
   */
  async checkSizeLimits(keys: Iterable<CurrentKey>): Promise<void> {
    let largestPut: CurrentKey | undefined;
    let longestKey: CurrentKey | undefined;
    for (const key of keys) {
      if (largestPut === undefined || encodedPutSize(key) > encodedPutSize(largestPut)) largestPut = key;
      if (longestKey === undefined || key.key.length > longestKey.key.length) longestKey = key;
    }
    for (const key of new Set([largestPut, longestKey])) {
      if (key === undefined) continue;
      const probeTxn = this.client.txn().else(toPutOperation(key));
      await withRetries((options) =>
        probeTxn.commit(options).catch((cause: unknown) => {
          if (!isSizeLimitError(cause, encodedPutSize(key))) throw cause;
          throw new CommandError(
            [
              `The key ${quoteKey(key)} has ${key.key.length} bytes and a value of ${key.value.length} bytes, which the cluster refuses: ${cause.message}`,
              cause.failure === "key-too-large"
                ? "Nothing was imported. Leave this key out, or restore a snapshot, which keeps keys of any length."
                : "Nothing was imported. Raise --max-request-bytes of the members and gateways, or leave this key out.",
            ],
            1,
            { cause },
          );
        }),
      );
    }
  }

  /**
   * Grants a lease with the original id and TTL.
   *
   * @returns False if the cluster already had that lease. The import must not renew such a lease, because
   *   other keys may be meant to expire with it.
   */
  async grant({ id, ttlSeconds }: ImportedLease): Promise<boolean> {
    let attempts = 0;
    try {
      await withRetries((options) => {
        attempts += 1;
        return this.client.grantLease(ttlSeconds, { ...options, id });
      });
      return true;
    } catch (error) {
      if (!(error instanceof QuorateError) || error.failure !== "lease-exists") throw error;
      // If this was a retry, our own earlier attempt granted the lease, and its response was lost.
      return attempts > 1;
    }
  }

  async renew({ id }: ImportedLease): Promise<void> {
    const { ttlSeconds } = await withRetries((options) => this.client.keepAliveOnce(id, options));
    if (ttlSeconds <= 0)
      throw new CommandError(`Lease ${formatLeaseId(id)} has ended during the import. Import again`);
  }

  async put(keys: readonly CurrentKey[]): Promise<void> {
    await this.#commit(keys.map(toPutOperation));
  }

  /**
   * Reads the keys back, and compares them with the file.
   *
   * @throws {CommandError} A key differs.
   */
  async compare(keys: readonly CurrentKey[]): Promise<void> {
    const results = await this.#commit(keys.map(({ key }) => operation.get(key)));
    for (const [index, expected] of keys.entries()) {
      const result = results[index];
      const actual = result?.kind === "range" ? result.keyValues[0] : undefined;
      const difference = describeMismatch(expected, actual);
      if (difference === undefined) continue;
      throw new CommandError(
        `The key ${quoteKey(expected)} was imported, but ${difference}. Another client may be writing`,
      );
    }
  }

  /**
   * Commits the operations in one transaction. A cluster with lower limits than the defaults may reject the
   * transaction as too large. The operations are then split in half, and each half is committed separately.
   */
  async #commit(operations: readonly Operation[]): Promise<readonly OperationResult[]> {
    const transaction = this.client.txn().then(...operations);
    const txnResult = await withRetries((options) =>
      transaction.commit(options).catch((error: unknown) => {
        const failure = error instanceof QuorateError ? error.failure : undefined;
        if (operations.length === 1 || (failure !== "too-large" && failure !== "too-many-operations"))
          throw error;
        return undefined;
      }),
    );
    if (txnResult !== undefined) return txnResult.results;
    const half = Math.ceil(operations.length / 2);
    return [
      ...(await this.#commit(operations.slice(0, half))),
      ...(await this.#commit(operations.slice(half))),
    ];
  }
}

function toPutOperation({ key, value, lease }: CurrentKey): Operation {
  return operation.put(key, value, lease === 0n ? {} : { lease });
}

/** Returns the encoded size of a put, without the overhead that all puts have. */
function encodedPutSize({ key, value, lease }: CurrentKey): number {
  const leaseBytes = lease === 0n ? 0 : 1 + Math.ceil(BigInt.asUintN(64, lease).toString(2).length / 7);
  return key.length + value.length + leaseBytes;
}

function quoteKey({ key }: CurrentKey): string {
  return JSON.stringify(Buffer.from(key).toString().slice(0, SHOWN_KEY_CHARACTERS_MAX));
}

/**
 * Returns true if a put was rejected for its size. A put far above the limit is rejected by the transport
 * with RESOURCE_EXHAUSTED. A busy cluster returns the same code, so the size is checked too.
 */
function isSizeLimitError(error: unknown, putBytes: number): error is QuorateError {
  if (!(error instanceof QuorateError) || error instanceof QuotaError || error instanceof AccessError)
    return false;
  if (error.code !== "RESOURCE_EXHAUSTED") return error.code === "INVALID_ARGUMENT";
  return putBytes > MESSAGE_OVERHEAD_BYTES && (error.failure ?? "message-too-large") === "message-too-large";
}

function describeMismatch(expected: CurrentKey, actual: KeyValue | undefined): string | undefined {
  if (actual === undefined) return "is missing";
  if (!equalBytes(actual.value, expected.value)) return "has another value";
  if (actual.lease === expected.lease) return undefined;
  return `is attached to lease ${formatLeaseId(actual.lease)}, not to ${formatLeaseId(expected.lease)}`;
}
