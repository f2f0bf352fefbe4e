import { KeyConflictError, QuorateError, type KeyValue, type QuorateClient } from "@quorate/client";
import { forEachConcurrently } from "../../connection/retries";

/** Writes at once, and the bytes of their values. A cluster refuses a client that sends too much at a time. */
const WRITES = 100;
const WRITE_BYTES = 2 * 1024 * 1024;

/** Returns the leases of these keys that have ended. Without its lease, the key of a lock would stay forever. */
export async function endedLeases(
  keyValues: readonly KeyValue[],
  client: Pick<QuorateClient, "timeToLive">,
): Promise<Set<bigint>> {
  const leases = new Set(keyValues.map(({ lease }) => lease).filter((lease) => lease !== 0n));
  const ended = new Set<bigint>();
  await forEachConcurrently(leases, async (lease) => {
    if ((await client.timeToLive(lease)) === undefined) ended.add(lease);
  });
  return ended;
}

/** Writes the keys that still don't exist, with their leases. */
export async function bringBack(
  keyValues: readonly KeyValue[],
  client: Pick<QuorateClient, "create">,
): Promise<{ readonly written: number; readonly leaseEnded: number }> {
  const counts = { written: 0, leaseEnded: 0 };
  const write = async ({ key, value, lease }: KeyValue): Promise<void> => {
    try {
      await client.create(key, value, { lease });
      counts.written += 1;
    } catch (error) {
      if (error instanceof QuorateError && error.code === "NOT_FOUND") counts.leaseEnded += 1;
      else if (!(error instanceof KeyConflictError)) throw error; // else somebody has just written the key
    }
  };
  let writes: Promise<void>[] = [];
  let bytes = 0;
  for (const keyValue of keyValues) {
    writes.push(write(keyValue));
    bytes += keyValue.key.length + keyValue.value.length;
    if (writes.length < WRITES && bytes < WRITE_BYTES) continue;
    await Promise.all(writes);
    [writes, bytes] = [[], 0];
  }
  await Promise.all(writes);
  return counts;
}
