import { textOf, utf8 } from "@quorate/base";
import type { KeyValue, LeaseId, Revision } from "@quorate/mvcc";
import { etcdserverpb, saturatingNumber } from "@quorate/protocol";
import { ResponseEncoder, type NodeAnswer, type Result } from "@quorate/wire";
import type { SeenRead } from "./scripted-node";

/** The store's revision at the first request. */
export const CURRENT = 500;
const encoder = new ResponseEncoder({ clusterId: 0xc1n, memberId: 1n });

/**
 * Answers reads as a node with the keys k00000, k00001, … that reads a few keys at a time, and records the requests. With `keysAtOnce` 0
 * it acts like a node that is busy with other reads.
 */
export class SlicedStore {
  readonly asked: string[] = [];

  constructor(
    private readonly keys: readonly string[],
    private readonly keysAtOnce: number,
  ) {}

  readonly read = ({ reads, serializable }: SeenRead): NodeAnswer => ({
    kind: "results",
    results: reads.map((read) => this.#resultOf(read, serializable)),
  });

  #resultOf({ kind, bytes }: SeenRead["reads"][number], serializable: boolean): Result {
    const request = etcdserverpb.RangeRequest.decode(bytes);
    const limit = saturatingNumber(request.limit);
    const revision = saturatingNumber(request.revision);
    const from = textOf(request.key);
    const counts = request.countOnly ? " count" : "";
    this.asked.push(
      `${kind}${counts} ${from.replace("\0", "+")} limit=${limit} rev=${revision}${serializable ? " stale" : ""}`,
    );
    const rest = this.keys.filter((key) => key >= from);
    const seen = rest.slice(0, this.keysAtOnce);
    const found = request.countOnly ? [] : seen.slice(0, limit > 0 ? limit : undefined);
    const response = {
      revision: (revision > 0 ? CURRENT + 9 : CURRENT) as Revision,
      kvs: found.map(keyValue),
      more: !request.countOnly && found.length < seen.length,
      count: seen.length,
    };
    const answer = { ok: true as const, bytes: encoder.range(response, 5) };
    const partial = { ...answer, next: seen.length === 0 ? request.key : utf8(`${seen.at(-1)}\0`) };
    return seen.length < this.keysAtOnce ? answer : partial;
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
