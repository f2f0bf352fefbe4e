import { KeyConflictError, QuorateError, type KeyValue, type QuorateClient } from "@quorate/client";
import { forEachConcurrently } from "../../connection/retries";

/** Writes at once, and the bytes of their values. A cluster refuses a client that sends too much at a time. */
const WRITES = 100;
const WRITE_BYTES = 2 * 1024 * 1024;

/** Returns the leases of these keys that have ended. */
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

/**
 * Whether the key is a place in a lock or election, a worker's claim on a job, or a marker of `transact`. Without a lease, such a key
 * would block others for ever.
 */
export function needsLease({ keyText, lease }: KeyValue): boolean {
  const contender = new RegExp(`/${lease.toString(16)}(-\\d+)?$`);
  return (
    contender.test(keyText) || /\/taken\/\d{16}|(^|\/)quorate\/(transactions|users\/[^/]+)\//.test(keyText)
  );
}

export interface WriteCounts {
  readonly written: number;
  /** Those of the written keys whose lease has ended. */
  readonly withoutLease: number;
  /** Keys that need their lease, which has ended. */
  readonly leftOut: number;
}

/** Writes the keys that still don't exist, with their leases if those still exist. @param ended The leases that are known to have ended. */
export async function bringBack(
  keyValues: readonly KeyValue[],
  client: Pick<QuorateClient, "create">,
  ended: ReadonlySet<bigint> = new Set(),
  progress?: (keys: number) => void,
): Promise<WriteCounts> {
  const counts = { written: 0, withoutLease: 0, leftOut: 0 };
  const write = async (keyValue: KeyValue, hasEnded = ended.has(keyValue.lease)): Promise<void> => {
    if (hasEnded && needsLease(keyValue)) return void (counts.leftOut += 1);
    const lease = hasEnded ? 0n : keyValue.lease;
    try {
      await client.create(keyValue.key, keyValue.value, { lease });
      counts.written += 1;
      if (hasEnded) counts.withoutLease += 1;
    } catch (error) {
      if (lease !== 0n && error instanceof QuorateError && error.code === "NOT_FOUND")
        await write(keyValue, true);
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
    progress?.(writes.length);
    [writes, bytes] = [[], 0];
  }
  await Promise.all(writes);
  progress?.(writes.length);
  return counts;
}

export function keysText(keys: number): string {
  return keys === 1 ? "1 key" : `${keys} keys`;
}
