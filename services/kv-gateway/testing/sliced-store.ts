import { decodeUtf8, utf8 } from "@quorate/base";
import type { KeyValue, LeaseId, Revision } from "@quorate/mvcc";
import { etcdserverpb, saturatingNumber } from "@quorate/protocol";
import { ResponseEncoder, type NodeResponse, type Result } from "@quorate/wire";
import type { RecordedRead } from "./scripted-node";

/** The store's revision at the first request. */
export const CURRENT_REVISION = 500;
const encoder = new ResponseEncoder({ clusterId: 0xc1n, memberId: 1n });

/**
 * Serves reads as a node with the keys k00000, k00001, … that reads a few keys at a time, and records the
 * requests. With `keysAtOnce` 0 it acts like a node that is busy with other reads.
 */
export class SlicedStore {
  readonly requests: string[] = [];

  constructor(
    private readonly keys: readonly string[],
    private readonly keysAtOnce: number,
  ) {}

  readonly read = ({ reads, serializable }: RecordedRead): NodeResponse => ({
    kind: "results",
    results: reads.map((read) => this.#resultOf(read, serializable)),
  });

  #resultOf({ kind, bytes }: RecordedRead["reads"][number], serializable: boolean): Result {
    const request = etcdserverpb.RangeRequest.decode(bytes);
    const limit = saturatingNumber(request.limit);
    const revision = saturatingNumber(request.revision);
    const from = decodeUtf8(request.key);
    const counts = request.countOnly ? " count" : "";
    this.requests.push(
      `${kind}${counts} ${from.replace("\0", "+")} limit=${limit} rev=${revision}${serializable ? " stale" : ""}`,
    );
    const remaining = this.keys.filter((key) => key >= from);
    const scanned = remaining.slice(0, this.keysAtOnce);
    const returned = request.countOnly ? [] : scanned.slice(0, limit > 0 ? limit : undefined);
    const response = {
      revision: (revision > 0 ? CURRENT_REVISION + 9 : CURRENT_REVISION) as Revision,
      kvs: returned.map(keyValue),
      more: !request.countOnly && returned.length < scanned.length,
      count: scanned.length,
    };
    const complete = { ok: true as const, bytes: encoder.range(response, 5) };
    const partial = { ...complete, next: scanned.length === 0 ? request.key : utf8(`${scanned.at(-1)}\0`) };
    return scanned.length < this.keysAtOnce ? complete : partial;
  }
}

function keyValue(key: string): KeyValue {
  return {
    key: utf8(key),
    value: utf8("v"),
    createRevision: 2 as Revision,
    modRevision: 2 as Revision,
    version: 1,
    lease: 0n as LeaseId,
  };
}
