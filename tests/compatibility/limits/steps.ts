import type { etcdserverpb } from "@quorate/protocol";
import { prefixEnd, type KvRequest } from "../etcd/request-generator";
import { limitNamed } from "./product-limits";

export const OPERATIONS_MAX = limitNamed("DEFAULT_MAX_TXN_OPS");

/** Requests for both servers. The next step begins after their responses. */
export type Step =
  | { readonly kind: "one by one"; readonly requests: readonly KvRequest[] }
  | { readonly kind: "at once"; readonly requests: readonly KvRequest[] }
  /** Watchers on one stream. The last request changes a key that all of them watch. */
  | {
      readonly kind: "watchers";
      readonly creations: readonly etcdserverpb.WatchCreateRequest.$Properties[];
      readonly requests: readonly KvRequest[];
    };

export function oneByOne(requests: readonly KvRequest[]): readonly Step[] {
  return [{ kind: "one by one", requests }];
}

export function atOnce(requests: readonly KvRequest[]): Step {
  return { kind: "at once", requests };
}

export function watchers(
  creations: readonly etcdserverpb.WatchCreateRequest.$Properties[],
  requests: readonly KvRequest[],
): Step {
  return { kind: "watchers", creations, requests };
}

export function put(request: etcdserverpb.PutRequest.$Properties): KvRequest {
  return { method: "put", request };
}

export function prefixOf(name: string): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
  const key = Buffer.from(name);
  return { key, rangeEnd: prefixEnd(key) };
}

export function filled(length: number, byte = "v"): Uint8Array {
  return Buffer.alloc(length, byte, "latin1");
}

/** Puts `count` keys under a prefix, in as few transactions as possible. */
export function manyKeys(prefix: string, count: number, value: Uint8Array, lease = 0): readonly KvRequest[] {
  const keys = Array.from({ length: count }, (_, at) => Buffer.from(`${prefix}${at}`));
  return Array.from({ length: Math.ceil(count / OPERATIONS_MAX) }, (_, at) => ({
    method: "txn",
    request: {
      success: keys
        .slice(at * OPERATIONS_MAX, (at + 1) * OPERATIONS_MAX)
        .map((key) => ({ requestPut: { key, value, lease } })),
    },
  }));
}
