import { binaryString } from "@quorate/base";
import { AccessError, exactly, QuorateError, type QuorateClient } from "@quorate/client";

/** Tells whether a put of this key needs `ignoreLease`. */
export type KeepsLease = (key: Uint8Array) => boolean;

const ATTEMPTS = 3;

/**
 * Runs a write whose puts leave the leases of these keys as they are. The cluster refuses `ignoreLease` for a missing key, so the keys are
 * read first. The library's `keepTtl` doesn't serve here: it can't be part of a transaction, and needs the permission to read.
 */
export async function keepingLeases<T>(
  client: Pick<QuorateClient, "range">,
  keys: readonly Uint8Array[],
  write: (keepsLease: KeepsLease) => Promise<T>,
): Promise<T> {
  for (let attempt = 1; ; attempt += 1) {
    // A key that the user may only write counts as existing, until the cluster says otherwise.
    const found = await Promise.all(keys.map(async (key) => (await exists(client, key)) ?? attempt === 1));
    const existing = new Set(keys.filter((_key, at) => found[at]).map((key) => binaryString(key)));
    try {
      return await write((key) => existing.has(binaryString(key)));
    } catch (error) {
      // A key is gone since the read, and nothing was written.
      const isGone = error instanceof QuorateError && error.failure === "key-not-found";
      if (!isGone || existing.size === 0 || attempt === ATTEMPTS) throw error;
    }
  }
}

/** Returns `undefined` if the user may not read the key. */
async function exists(client: Pick<QuorateClient, "range">, key: Uint8Array): Promise<boolean | undefined> {
  try {
    return (await client.range(exactly(key), { countOnly: true })).count > 0;
  } catch (error) {
    if (error instanceof AccessError && error.reason === "permission-denied") return undefined;
    throw error;
  }
}
