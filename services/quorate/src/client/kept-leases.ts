import { binaryString } from "@quorate/base";
import { AccessError, exactly, QuorateError, type QuorateClient } from "@quorate/client";

/** Returns whether a put of this key needs `ignoreLease`. */
export type KeepsLease = (key: Uint8Array) => boolean;

const ATTEMPTS = 3;

/**
 * Runs a write whose puts keep the current leases of these keys. The cluster rejects `ignoreLease` for a
 * missing key, so the keys are read first. The client library's `keepTtl` can't be used: it can't be part of
 * a transaction, and needs read permission.
 */
export async function writeKeepingLeases<T>(
  client: Pick<QuorateClient, "range">,
  keys: readonly Uint8Array[],
  write: (keepsLease: KeepsLease) => Promise<T>,
): Promise<T> {
  for (let attempt = 1; ; attempt += 1) {
    // A key that the user may only write counts as existing, until the cluster says otherwise.
    const keyExists = await Promise.all(
      keys.map(async (key) => (await exists(client, key)) ?? attempt === 1),
    );
    const existing = new Set(keys.filter((_key, index) => keyExists[index]).map((key) => binaryString(key)));
    try {
      return await write((key) => existing.has(binaryString(key)));
    } catch (error) {
      // A key was deleted since the read, and nothing was written. Try again.
      const isKeyMissing = error instanceof QuorateError && error.failure === "key-not-found";
      if (!isKeyMissing || existing.size === 0 || attempt === ATTEMPTS) throw error;
    }
  }
}

/** Returns whether a key exists, or `undefined` if the user may not read it. */
async function exists(client: Pick<QuorateClient, "range">, key: Uint8Array): Promise<boolean | undefined> {
  try {
    return (await client.range(exactly(key), { countOnly: true })).count > 0;
  } catch (error) {
    if (error instanceof AccessError && error.reason === "permission-denied") return undefined;
    throw error;
  }
}
