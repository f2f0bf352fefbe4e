import { binaryString } from "@quorate/base";
import { AccessError, exactly, QuorateError, type QuorateClient } from "@quorate/client";

/** Returns true if a put of this key must set `ignoreLease`, so that the key keeps its current lease. */
export type KeepsLease = (key: Uint8Array) => boolean;

const WRITE_ATTEMPTS_MAX = 3;

/**
 * Runs a write whose puts keep the current leases of the given keys. A put does that with `ignoreLease`, but
 * the cluster rejects this option for a key that doesn't exist. So this function first reads which keys
 * exist.
 *
 * The client library's option `keepTtl` can't replace this function: it doesn't work in a transaction, and it
 * needs read permission.
 */
export async function writeKeepingLeases<T>(
  client: Pick<QuorateClient, "range">,
  keys: readonly Uint8Array[],
  write: (keepsLease: KeepsLease) => Promise<T>,
): Promise<T> {
  for (let attempt = 1; ; attempt += 1) {
    // If the user may write a key but not read it, the first attempt assumes that the key exists, and later
    // attempts assume that it doesn't.
    const existsByIndex = await Promise.all(
      keys.map(async (key) => (await checkKeyExists(client, key)) ?? attempt === 1),
    );
    const existingKeys = new Set(
      keys.filter((_key, index) => existsByIndex[index]).map((key) => binaryString(key)),
    );
    try {
      return await write((key) => existingKeys.has(binaryString(key)));
    } catch (error) {
      // If a key was deleted after it was read, the cluster has rejected the whole write. Try again in that
      // case.
      const isKeyMissing = error instanceof QuorateError && error.failure === "key-not-found";
      if (!isKeyMissing || existingKeys.size === 0 || attempt === WRITE_ATTEMPTS_MAX) throw error;
    }
  }
}

/** Returns whether a key exists, or `undefined` if the user may not read it. */
async function checkKeyExists(
  client: Pick<QuorateClient, "range">,
  key: Uint8Array,
): Promise<boolean | undefined> {
  try {
    return (await client.range(exactly(key), { countOnly: true })).count > 0;
  } catch (error) {
    if (error instanceof AccessError && error.reason === "permission-denied") return undefined;
    throw error;
  }
}
