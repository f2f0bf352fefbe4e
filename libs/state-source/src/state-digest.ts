import { createHash } from "node:crypto";
import { COLUMN_USES, comparedValue, isStateColumn } from "@quorate/state-machine";
import { decodeSnapshotRows } from "@quorate/wire";

/**
 * Hashes all that can change without a new revision: users, roles, leases, alarms, members and the compact revision. A full and an
 * incremental backup of one state have the same digest.
 *
 * @param chunks Encoded rows. Reading ends before the keys, because the columns that count come first.
 */
export async function stateDigest(chunks: AsyncIterable<Uint8Array>): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of chunks) {
    for (const { column, keys, values } of decodeSnapshotRows(chunk)) {
      if (!isStateColumn(column) || COLUMN_USES[column].inIncrementalBackups !== "all")
        return hash.digest("hex");
      for (const [at, key] of keys.entries()) {
        const value = comparedValue(column, key, values[at]!);
        if (value !== undefined)
          hash.update(`${column} ${key.length} ${value.length} `).update(key).update(value);
      }
    }
  }
  return hash.digest("hex");
}
