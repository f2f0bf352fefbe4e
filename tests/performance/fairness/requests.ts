import { randomBytes } from "node:crypto";
import { etcdserverpb } from "@quorate/protocol";

import type { Calls } from "./connection";

const { LeaseGrantRequest, LeaseGrantResponse, PutRequest, RangeRequest, TxnRequest, TxnResponse } =
  etcdserverpb;
const KEYS_IN_TXN = 100;
/** More than any row takes. */
const LEASE_SECONDS = 600;

/** Random, so that no compression makes it smaller. It is text, so that JSON carries it as it is. */
function valueOf(bytes: number): Buffer {
  return Buffer.from(randomBytes(bytes).toString("base64").slice(0, bytes));
}

export function keyAt(prefix: string, at: number): string {
  return `${prefix}${String(at).padStart(6, "0")}`;
}

export function putRequest(key: string, valueBytes: number): Uint8Array {
  return PutRequest.encode({ key: Buffer.from(key), value: valueOf(valueBytes) }).finish();
}

export function rangeRequest(key: string, end = ""): Uint8Array {
  return RangeRequest.encode({ key: Buffer.from(key), rangeEnd: Buffer.from(end) }).finish();
}

export function grantLease(calls: Calls): Promise<bigint> {
  const request = LeaseGrantRequest.encode({ TTL: LEASE_SECONDS }).finish();
  return calls.call("lease.grant", request, (response) =>
    BigInt(LeaseGrantResponse.decode(response).ID.toString()),
  );
}

/**
 * Writes the keys of {@link keyAt}.
 *
 * @returns The revision of the first.
 */
export async function fill(calls: Calls, prefix: string, keys: number, valueBytes: number): Promise<number> {
  const revisionOf = (response: Buffer): number =>
    Number(TxnResponse.decode(response).header!.revision!.toString());
  let first: number | undefined;
  for (let from = 0; from < keys; from += KEYS_IN_TXN) {
    const success = Array.from({ length: Math.min(KEYS_IN_TXN, keys - from) }, (_, at) => ({
      requestPut: { key: Buffer.from(keyAt(prefix, from + at)), value: valueOf(valueBytes) },
    }));
    const revision = await calls.call("kv.txn", TxnRequest.encode({ success }).finish(), revisionOf);
    first ??= revision;
  }
  return first!;
}
