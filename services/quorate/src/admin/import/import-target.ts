import { equalBytes } from "@quorate/base";
import {
  everyKey,
  operation,
  QuorateError,
  type KeyValue,
  type QuorateClient,
  type Operation,
  type TransactionResult,
} from "@quorate/client";
import { CommandError } from "../../terminal/command-error";
import { leaseText } from "../../output/lease-output";
import type { CurrentKey, ImportedLease } from "./import-source";
import { withRetries } from "../../connection/retries";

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

  /** Grants a lease with the same id and TTL. An existing one is kept as it is. */
  async grant({ id, ttlSeconds }: ImportedLease): Promise<void> {
    try {
      await withRetries((options) => this.client.grantLease(Number(ttlSeconds), { ...options, id }));
    } catch (error) {
      if (!(error instanceof QuorateError) || error.failure !== "lease-exists") throw error;
    }
  }

  async renew({ id }: ImportedLease): Promise<void> {
    const { ttlSeconds } = await withRetries((options) => this.client.keepAliveOnce(id, options));
    if (ttlSeconds <= 0)
      throw new CommandError(`Lease ${leaseText(id)} has ended during the import. Import again`);
  }

  /** Writes all keys in one transaction. */
  async put(keys: readonly CurrentKey[]): Promise<void> {
    await this.#commit(keys.map(({ key, value, lease }) => operation.put(key, value, { lease })));
  }

  /** Reads the keys back. @throws {CommandError} A key differs. */
  async compare(keys: readonly CurrentKey[]): Promise<void> {
    const { results } = await this.#commit(keys.map(({ key }) => operation.get(key)));
    for (const [index, expected] of keys.entries()) {
      const result = results[index];
      const found = result?.kind === "range" ? result.keyValues[0] : undefined;
      const difference = differenceOf(expected, found);
      if (difference === undefined) continue;
      const name = JSON.stringify(Buffer.from(expected.key).toString());
      throw new CommandError(
        `The key ${name} was imported, but ${difference}. Another client may be writing`,
      );
    }
  }

  #commit(operations: readonly Operation[]): Promise<TransactionResult> {
    const transaction = this.client.txn().then(...operations);
    return withRetries((options) => transaction.commit(options));
  }
}

function differenceOf(expected: CurrentKey, found: KeyValue | undefined): string | undefined {
  if (found === undefined) return "is missing";
  if (!equalBytes(found.value, expected.value)) return "has another value";
  if (found.lease === expected.lease) return undefined;
  return `is attached to lease ${leaseText(found.lease)}, not to ${leaseText(expected.lease)}`;
}
