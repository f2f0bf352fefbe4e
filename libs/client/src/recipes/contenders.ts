/**
 * Distinguishes the contenders of a lock or an election from other keys under its name.
 *
 * etcd counts every key under `NAME/`. So the key `orders/7/items` would hold the lock `orders/7` for ever,
 * and the leader of `sched/eu` would also lead `sched`. All clients still agree on the order of the real
 * contenders, so they can share a lock.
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
 * A key name with at least this many digits counts as a lease id, even if it isn't the id of the key's lease.
 * This is needed because a key keeps its name if `proclaim` gives it another lease. The lease ids that a
 * cluster chooses are longer than this.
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
  const name = decodeUtf8(key.subarray(contenderRange.start.length));
  if (lease === 0n || name.includes("/")) return false;
  const id = CONTENDER_NAME_PATTERN.exec(name)?.[1] ?? "";
  if (id === lease.toString(16) || id === lease.toString() || id.length >= LEASE_DIGITS_MIN) return true;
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
