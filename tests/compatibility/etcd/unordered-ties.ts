import type { etcdserverpb } from "@quorate/protocol";
import type { Plain } from "./outcome";
import type { KvRequest } from "./request-generator";

type Fields = { readonly [field: string]: Plain };

/** The field of a key-value for each sort target. */
const sortedBy = ["key", "version", "createRevision", "modRevision", "value"] as const;

/**
 * Removes from a response everything that the API leaves open. Keys with equal sort fields may come in any
 * order, and a limit may keep any of them.
 *
 * If a limit may have cut a group of equal keys, only their sort field stays. Other groups stay whole, in key
 * order.
 */
export function withoutOrderOfTies(request: KvRequest, body: Plain): Plain {
  if (request.method === "range") return sortTies(request.request, body as Fields);
  if (request.method === "txn") return sortTiesInTxn(request.request, body as Fields);
  return body;
}

function sortTiesInTxn(request: etcdserverpb.TxnRequest.$Properties, body: Fields): Fields {
  const taken = (body["succeeded"] === true ? request.success : request.failure) ?? [];
  const responses = (body["responses"] ?? []) as readonly Fields[];
  if (responses.length !== taken.length) return body; // a difference that the comparison must find
  const sorted = responses.map((response, at) => {
    const operation = taken[at] ?? {};
    if (operation.requestRange && response["responseRange"] !== undefined) {
      return {
        ...response,
        responseRange: sortTies(operation.requestRange, response["responseRange"] as Fields),
      };
    }
    if (operation.requestTxn && response["responseTxn"] !== undefined) {
      return {
        ...response,
        responseTxn: sortTiesInTxn(operation.requestTxn, response["responseTxn"] as Fields),
      };
    }
    return response;
  });
  return responses.length === 0 ? body : { ...body, responses: sorted };
}

function sortTies(request: etcdserverpb.RangeRequest.$Properties, body: Fields): Fields {
  const target = sortedBy[request.sortTarget ?? 0];
  // Keys are unique, so sorting by key leaves no ties. After sorting by value the values may be missing, and
  // then nothing shows the groups.
  if (target === undefined || target === "key" || (target === "value" && request.keysOnly === true))
    return body;
  const groups: Fields[][] = [];
  for (const kv of (body["kvs"] ?? []) as readonly Fields[]) {
    const group = groups.at(-1);
    if (group !== undefined && group[0]?.[target] === kv[target]) group.push(kv);
    else groups.push([kv]);
  }
  if (groups.length === 0) return body;
  const cut = body["more"] === true ? groups.length - 1 : -1;
  const kvs = groups.flatMap((group, at) =>
    at === cut
      ? group.map((kv) => ({ [target]: kv[target] ?? "0" }))
      : group.toSorted((a, b) => ((a["key"] as string) < (b["key"] as string) ? -1 : 1)),
  );
  return { ...body, kvs };
}
