/**
 * Distinguishes the contenders of a lock or an election from other keys under its name.
 *
 * etcd treats every key under `NAME/` as a contender. So the data key `orders/7/items` would hold the lock
 * `orders/7` for ever, and the leader of `sched/eu` would also lead `sched`. This client ignores such keys.
 * It orders the real contenders as etcd's clients do, so both kinds of client can share a lock.
 */
import { decodeUtf8 } from "@quorate/base";
import type { CallOptions } from "../calls/pending-call";
import { QuorateError } from "../errors";
import { rangePages, type RangeCall } from "../kv/range-pages";
import type { KeyRange } from "../values/key-range";
import type { KeyValue } from "../values/key-value";
import type { ResponseHeader } from "../values/results";

/** All contenders at the header's revision, in queue order. */
export interface Contenders {
  readonly header: ResponseHeader;
  readonly keyValues: readonly KeyValue[];
}

/**
 * Matches the last part of a contender's key: a lease id in hexadecimal or decimal. For a lock or leadership
 * of a session, a sequence number follows.
 */
const CONTENDER_NAME_PATTERN = /^(-?[0-9a-f]+)(?:-\d+)?$/;
/**
 * A key name with at least this many digits is accepted as a contender's name, even if it isn't the id of the
 * key's current lease. The two differ after `proclaim` has given the key another lease. Lease ids that a
 * cluster chooses have more digits than this.
 */
const LEASE_DIGITS_MIN = 12;

/**
 * Returns whether a key under a lock's name belongs to a contender.
 *
 * @param contenderRange The range of all contenders.
 * @throws {QuorateError} FAILED_PRECONDITION: the key may be data with a TTL, or the contender of a client
 *   that names its keys in another way. To ignore it could let two clients hold the lock.
 */
export function isContender(contenderRange: KeyRange, { key, keyText, lease }: KeyValue): boolean {
  const nameAfterPrefix = decodeUtf8(key.subarray(contenderRange.start.length));
  if (lease === 0n || nameAfterPrefix.includes("/")) return false;
  const leaseIdInName = CONTENDER_NAME_PATTERN.exec(nameAfterPrefix)?.[1] ?? "";
  if (
    leaseIdInName === lease.toString(16) ||
    leaseIdInName === lease.toString() ||
    leaseIdInName.length >= LEASE_DIGITS_MIN
  )
    return true;
  throw new QuorateError(
    "FAILED_PRECONDITION",
    `Cannot use the lock or election ${JSON.stringify(decodeUtf8(contenderRange.start.subarray(0, -1)))}: the key ${JSON.stringify(keyText)} has a lease, so it may be a contender, but it isn't named after that lease. Choose a name that no other keys begin with`,
    "definite",
  );
}

/**
 * Lists the contenders by reading all keys under the name of the lock or election. That is expensive, so it
 * is done only if keys that aren't contenders lie under the name too.
 */
export async function readContenders(
  client: { readonly range: RangeCall },
  contenderRange: KeyRange,
  options: CallOptions,
): Promise<Contenders> {
  const contenders: KeyValue[] = [];
  let header: ResponseHeader | undefined;
  try {
    for await (const page of rangePages(contenderRange, options, (keyRange, rangeOptions) =>
      client.range(keyRange, rangeOptions),
    )) {
      header ??= page.header;
      for (const keyValue of page.keyValues)
        if (isContender(contenderRange, keyValue)) contenders.push(keyValue);
    }
  } catch (error) {
    const isCompacted =
      header !== undefined && error instanceof QuorateError && error.code === "OUT_OF_RANGE";
    if (isCompacted) return readContenders(client, contenderRange, options);
    throw error;
  }
  return {
    header: header!,
    keyValues: contenders.sort((a, b) => a.createRevision - b.createRevision),
  };
}
