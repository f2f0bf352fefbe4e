import type { KeyValue, ResponseHeader } from "@quorate/client";
import type { WatchRequest } from "@quorate/wire";
import type { KeyRange, Revision } from "@quorate/mvcc";
import { wireId, type etcdserverpb, type mvccpb } from "@quorate/protocol";

export function wireHeader(header: ResponseHeader): etcdserverpb.ResponseHeader.$Properties {
  const { clusterId, memberId, revision, term } = header;
  return { clusterId: wireId(clusterId), memberId: wireId(memberId), revision, raftTerm: term };
}

export function wireKeyValue(keyValue: KeyValue): mvccpb.KeyValue.$Properties {
  const { key, value, createRevision, modRevision, version, lease } = keyValue;
  return { key, value, createRevision, modRevision, version, lease: wireId(lease) };
}

/** Builds the request that creates a watcher without previous values, progress notifications or fragments. */
export function createRequest(
  watchId: bigint,
  range: KeyRange,
  startRevision: number,
  { noPut = false }: { readonly noPut?: boolean } = {},
): WatchRequest {
  return {
    kind: "create",
    range,
    startRevision: startRevision as Revision,
    watchId,
    prevKv: false,
    progressNotify: false,
    fragment: false,
    noPut,
    noDelete: false,
  };
}
