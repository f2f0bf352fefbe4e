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
import { leaseText } from "../../output/lease-output";
import type { CurrentKey, ImportedLease } from "./import-source";
import { withRetries } from "../../connection/retries";

/** Characters of a key that an error shows. */
const SHOWN_CHARACTERS = 200;

/** Writes to the cluster of an import. Every call may be repeated, because no other client writes these keys. */
export class ImportTarget {
  constructor(private readonly client: QuorateClient) {}

  /** Counts the keys before the import. It isn't repeated, so that a user without a cluster hears of it at once. */
  async firstKeyCount(): Promise<number> {
    return (await this.client.range(everyKey(), { countOnly: true })).count;
  }

  async keyCount(): Promise<number> {
    return (await withRetries((options) => this.client.range(everyKey(), { ...options, countOnly: true })))
      .count;
  }

  /**
   * Asks whether the cluster takes the largest write and the longest key. Only the cluster knows its limits, and it checks them also for
   * the branch of a transaction that never runs.
   *
   * @throws {CommandError} It doesn't.
   */
  async requireFitting(keys: Iterable<CurrentKey>): Promise<void> {
    let largest: CurrentKey | undefined;
    let longest: CurrentKey | undefined;
    for (const key of keys) {
      if (largest === undefined || sizeOf(key) > sizeOf(largest)) largest = key;
      if (longest === undefined || key.key.length > longest.key.length) longest = key;
    }
    for (const key of new Set([largest, longest])) {
      if (key === undefined) continue;
      const probe = this.client.txn().else(putOf(key));
      await withRetries((options) =>
        probe.commit(options).catch((cause: unknown) => {
          if (!isBeyondLimit(cause, sizeOf(key))) throw cause;
          throw new CommandError(
            [
              `The key ${nameOf(key)} has ${key.key.length} bytes and a value of ${key.value.length} bytes, which the cluster refuses: ${cause.message}`,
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
   * Grants a lease with the same id and TTL.
   *
   * @returns False if the cluster had it before. It must not be renewed then, because other keys may expire with it.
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
      return attempts > 1; // the response to an earlier attempt was lost
    }
  }

  async renew({ id }: ImportedLease): Promise<void> {
    const { ttlSeconds } = await withRetries((options) => this.client.keepAliveOnce(id, options));
    if (ttlSeconds <= 0)
      throw new CommandError(`Lease ${leaseText(id)} has ended during the import. Import again`);
  }

  async put(keys: readonly CurrentKey[]): Promise<void> {
    await this.#commit(keys.map(putOf));
  }

  /** Reads the keys back. @throws {CommandError} A key differs. */
  async compare(keys: readonly CurrentKey[]): Promise<void> {
    const results = await this.#commit(keys.map(({ key }) => operation.get(key)));
    for (const [index, expected] of keys.entries()) {
      const result = results[index];
      const found = result?.kind === "range" ? result.keyValues[0] : undefined;
      const difference = differenceOf(expected, found);
      if (difference === undefined) continue;
      throw new CommandError(
        `The key ${nameOf(expected)} was imported, but ${difference}. Another client may be writing`,
      );
    }
  }

  /** Uses one transaction, or several if the cluster's limits are below the defaults. */
  async #commit(operations: readonly Operation[]): Promise<readonly OperationResult[]> {
    const transaction = this.client.txn().then(...operations);
    const whole = await withRetries((options) =>
      transaction.commit(options).catch((error: unknown) => {
        const failure = error instanceof QuorateError ? error.failure : undefined;
        if (operations.length === 1 || (failure !== "too-large" && failure !== "too-many-operations"))
          throw error;
        return undefined;
      }),
    );
    if (whole !== undefined) return whole.results;
    const half = Math.ceil(operations.length / 2);
    return [
      ...(await this.#commit(operations.slice(0, half))),
      ...(await this.#commit(operations.slice(half))),
    ];
  }
}

function putOf({ key, value, lease }: CurrentKey): Operation {
  return operation.put(key, value, lease === 0n ? {} : { lease });
}

/** Returns the bytes of a put, apart from those that all puts have. */
function sizeOf({ key, value, lease }: CurrentKey): number {
  const leaseBytes = lease === 0n ? 0 : 1 + Math.ceil(BigInt.asUintN(64, lease).toString(2).length / 7);
  return key.length + value.length + leaseBytes;
}

function nameOf({ key }: CurrentKey): string {
  return JSON.stringify(Buffer.from(key).toString().slice(0, SHOWN_CHARACTERS));
}

/** Whether a put was refused for its size. Far above the limit the connection refuses it, with the code of a cluster that is busy. */
function isBeyondLimit(error: unknown, bytes: number): error is QuorateError {
  if (!(error instanceof QuorateError) || error instanceof QuotaError || error instanceof AccessError)
    return false;
  if (error.code !== "RESOURCE_EXHAUSTED") return error.code === "INVALID_ARGUMENT";
  return bytes > MESSAGE_OVERHEAD_BYTES && (error.failure ?? "message-too-large") === "message-too-large";
}

function differenceOf(expected: CurrentKey, found: KeyValue | undefined): string | undefined {
  if (found === undefined) return "is missing";
  if (!equalBytes(found.value, expected.value)) return "has another value";
  if (found.lease === expected.lease) return undefined;
  return `is attached to lease ${leaseText(found.lease)}, not to ${leaseText(expected.lease)}`;
}
