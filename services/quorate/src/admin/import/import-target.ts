import { equalBytes } from "@quorate/base";
import { everyKey, operation, QuorateError, type KeyValue, type QuorateClient } from "@quorate/client";
import { CommandError } from "../../terminal/command-error";
import { leaseText } from "../../output/lease-output";
import type { CurrentKey, ImportedLease } from "./import-source";
import { withRetries, CALL_TIMEOUT_MS } from "../../connection/retries";

/** Writes to the cluster of an import. Every call may be repeated, because no other client writes these keys. */
export class ImportTarget {
  constructor(private readonly client: QuorateClient) {}

  /** Counts the keys before the import. It isn't repeated, so that a user without a cluster hears of it at once. */
  async firstKeyCount(): Promise<number> {
    return (await this.client.range(everyKey(), { countOnly: true })).count;
  }

  async keyCount(): Promise<number> {
    const { count } = await withRetries(() =>
      this.client.range(everyKey(), { countOnly: true, timeoutMs: CALL_TIMEOUT_MS }),
    );
    return count;
  }

  /** Grants a lease with the same id and TTL. An existing one is kept as it is. */
  async grant({ id, ttlSeconds }: ImportedLease): Promise<void> {
    try {
      await withRetries(() => this.client.grantLease(Number(ttlSeconds), { id, timeoutMs: CALL_TIMEOUT_MS }));
    } catch (error) {
      if (!(error instanceof QuorateError) || !error.message.includes("lease already exists")) throw error;
    }
  }

  async renew({ id }: ImportedLease): Promise<void> {
    const { ttlSeconds } = await withRetries(() =>
      this.client.keepAliveOnce(id, { timeoutMs: CALL_TIMEOUT_MS }),
    );
    if (ttlSeconds <= 0)
      throw new CommandError(`Lease ${leaseText(id)} has ended during the import. Import again`);
  }

  /** Writes all keys in one transaction. */
  async put(keys: readonly CurrentKey[]): Promise<void> {
    const puts = keys.map(({ key, value, lease }) => operation.put(key, value, { lease }));
    await withRetries(() =>
      this.client
        .txn()
        .then(...puts)
        .commit({ timeoutMs: CALL_TIMEOUT_MS }),
    );
  }

  /** Reads the keys back. @throws {CommandError} A key differs. */
  async compare(keys: readonly CurrentKey[]): Promise<void> {
    const gets = keys.map(({ key }) => operation.get(key));
    const { results } = await withRetries(() =>
      this.client
        .txn()
        .then(...gets)
        .commit({ timeoutMs: CALL_TIMEOUT_MS }),
    );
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
}

function differenceOf(expected: CurrentKey, found: KeyValue | undefined): string | undefined {
  if (found === undefined) return "is missing";
  if (!equalBytes(found.value, expected.value)) return "has another value";
  if (found.lease === expected.lease) return undefined;
  return `is attached to lease ${leaseText(found.lease)}, not to ${leaseText(expected.lease)}`;
}
